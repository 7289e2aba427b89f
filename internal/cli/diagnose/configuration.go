package diagnose

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const configurationCheck = "configuration"

// configuration checks that the user's configuration is the active one. It returns nil if a valid
// edit is pending only because no controller can run, which another check reports.
func configuration(f facts) []Check {
	written := f.Written.Value.Config.Hash
	pending := written != "" && written != f.Accepted.Value.Config.WrittenHash()
	if pending && !f.controllerCanRun() {
		return nil
	}
	return []Check{activeConfiguration(f)}
}

// activeConfiguration reports which configuration is active and, if the user's ConfigMap differs
// from it, why the ConfigMap was not accepted.
func activeConfiguration(f facts) Check {
	const name = configurationCheck
	if why := cmp.Or(f.Written.Why, f.Accepted.Why); why != "" {
		return unknown(name, why, "")
	}
	user, active := f.Written.Value, f.Accepted.Value
	written, accepted := user.Config.Hash, active.Config.Hash
	text, hasKey := user.Text()
	acceptedText, _ := active.Text()
	if origin := active.Config.Origin; origin != nil {
		acceptedText = origin.Document
	}
	differs := written != active.Config.WrittenHash()
	edit := f.editConfiguration()
	create := f.kubectl() + " create configmap " + config.UserConfigMap + " --from-file " + config.ConfigMapKey + "=FILE"
	switch {
	case len(active.Ignored) > 0 && text == acceptedText:
		return Check{name, Warn, describeActive(accepted) + " without these keys of a later release: " + output.List(active.Ignored), "upgrade again, or remove them: no edit is accepted while they are there"}
	case user.ConfigMap != nil && !hasKey:
		return Check{name, Fail, f.configMap() + " has no key " + config.ConfigMapKey + "; its keys: " + orNone(slices.Sorted(maps.Keys(user.ConfigMap.Data))),
			"name the key " + config.ConfigMapKey + ": " + edit}
	case written != "" && written == active.Annotation(config.AnnotationRefused):
		return Check{name, Fail, fmt.Sprintf("hash %s is active; %s was refused as a mass change: it removes, moves or stops announcing too many addresses", accepted, written),
			"kubectl baremetal check-config --cluster FILE lists them; if you mean it, set services.allowMassChange: true"}
	case user.Errors != "" && accepted != "":
		return Check{name, Fail, f.configMap() + " has errors: " + user.Errors + "\nhash " + accepted + " stays active",
			"correct them, or upgrade if they are keys of a later release: " + edit}
	case user.Errors != "":
		return Check{name, Fail, f.configMap() + " has errors: " + user.Errors, "correct them: " + edit}
	case f.dryRun() && written != "" && differs:
		return Check{name, Warn, "hash " + written + " is used for the dry run, and " + describeActive(accepted), "only a controller without --observe-only activates a configuration"}
	case accepted == "" && written != "":
		return Check{name, Fail, describeActive("") + ": " + f.configMap() + " is valid, but no controller has accepted it", "if that lasts, " + f.controllerLog() + " says why"}
	case accepted == "" && len(f.ConfiguredIn) > 0:
		return Check{name, Fail, describeActive("") + ": the ConfigMap " + config.UserConfigMap + " is in namespace " + output.List(f.ConfiguredIn) + ", but belongs in " + f.Namespace, create}
	case accepted == "":
		return Check{name, Fail, describeActive("") + ": " + f.configMap() + " does not exist", create}
	case written == "":
		return Check{name, Warn, describeActive(accepted) + ", but " + f.configMap() + " does not exist", "that is correct only if the controller reads a file (--cloud-config)"}
	case differs:
		return Check{name, Fail, fmt.Sprintf("hash %s is active, but %s has %s", accepted, f.configMap(), written),
			"kubectl baremetal check-config --cluster FILE says why; so does " + f.kubectl() + " describe configmap " + config.UserConfigMap}
	case active.Config.Services.AllowMassChange:
		return Check{name, Warn, describeActive(accepted) + "; services.allowMassChange is on, so any edit may take all addresses away", "remove that key"}
	}
	return Check{name, OK, describeActive(accepted), ""}
}

func describeActive(hash string) string {
	if hash == "" {
		return "no configuration is active"
	}
	return "hash " + hash + " is active"
}

// Unconfigured returns an error that explains why the cluster has no usable configuration, or nil
// if it has one.
func Unconfigured(c *model.Cluster) error {
	f := factsOf(c)
	switch {
	case f.effectiveConfig.Hash != "":
		return nil
	case f.absent():
		return asError(installation(f))
	}
	return asError(activeConfiguration(f))
}

// asError turns a finding and its advice into an error, for a command that cannot continue.
func asError(c Check) error {
	if c.Do == "" {
		return errors.New(c.Seen)
	}
	return errors.New(c.Seen + "\n-> " + c.Do)
}

const sameConfigurationCheck = "same-configuration"

// wantedHash returns the hash of the configuration that the announcers should use. That is the
// accepted configuration, or the user's in a dry run, where none is ever accepted.
func (f facts) wantedHash() string {
	if f.dryRun() {
		return f.Written.Value.Config.Hash
	}
	return f.Accepted.Value.Config.Hash
}

// otherConfigurations warns about running announcers that do not use the active configuration. It
// returns nil if there are none.
func otherConfigurations(f facts) []Check {
	wanted := f.wantedHash()
	var differ []string
	for _, m := range f.Reports.Plan.World.Members {
		hash := cmp.Or(f.Reports.Summaries[m.Name].Member.Config, m.Config) // gossip may lag
		if !m.Away && wanted != "" && hash != "" && hash != wanted {
			differ = append(differ, m.Name+" ("+hash+")")
		}
	}
	if len(differ) == 0 {
		return nil
	}
	slices.Sort(differ)
	return []Check{{sameConfigurationCheck, Warn, "other configurations are used by " + list(differ),
		"that is normal just after an edit; otherwise check that these announcers reach the API server"}}
}

// sameConfiguration checks that all announcers use the active configuration, and that none needs a
// restart to apply it.
func sameConfiguration(f facts) Check {
	const name = sameConfigurationCheck
	switch {
	case f.wantedHash() == "":
		return unknown(name, "the active configuration is not known", "")
	case len(f.summaries) == 0:
		return unknown(name, noAnnouncer, "")
	}
	if found := otherConfigurations(f); found != nil {
		return found[0]
	}
	for _, s := range f.summaries {
		if len(s.NeedsRestart) > 0 {
			return Check{name, Warn, "the announcer on " + s.Node + " has not applied " + strings.Join(s.NeedsRestart, ", "), f.kubectl() + " rollout restart daemonset announcer"}
		}
	}
	return Check{name, OK, "all announcers use " + f.wantedHash(), ""}
}
