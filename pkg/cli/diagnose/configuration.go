package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const configurationCheck = "configuration"

// configuration checks that the user's configuration is the active one. It returns nil if a valid
// edit is pending only because no controller can run, which another check reports.
func configuration(obs observed.State) []finding.Finding {
	written := obs.Written.Value.Config.Hash
	pending := written != "" && written != obs.Accepted.Value.Config.WrittenHash()
	if pending && !obs.ControllerCanRun() {
		return nil
	}
	return []finding.Finding{activeConfiguration(obs)}
}

// activeConfiguration reports which configuration is active and, if the user's ConfigMap differs
// from it, why the ConfigMap was not accepted.
func activeConfiguration(obs observed.State) finding.Finding {
	const name = configurationCheck
	if why := cmp.Or(obs.Written.Why, obs.Accepted.Why); why != "" {
		return finding.Inconclusive(name, why, "")
	}
	user, active := obs.Written.Value, obs.Accepted.Value
	written, accepted := user.Config.Hash, active.Config.Hash
	text, hasKey := user.Text()
	acceptedText, _ := active.Text()
	if origin := active.Config.Origin; origin != nil {
		acceptedText = origin.Document
	}
	differs := written != active.Config.WrittenHash()
	edit := advice.EditConfiguration(obs)
	create := advice.Kubectl(obs) + " create configmap " + config.UserConfigMap + " --from-file " + config.ConfigMapKey + "=FILE"
	switch {
	case len(active.Ignored) > 0 && text == acceptedText:
		return finding.Warning(name, describeActive(accepted)+" without these keys of a later release: "+output.List(active.Ignored), "upgrade again, or remove them: no edit is accepted while they are there")
	case user.ConfigMap != nil && !hasKey:
		return finding.Failure(name, advice.ConfigMap(obs)+" has no key "+config.ConfigMapKey+"; its keys: "+finding.ListOrNone(slices.Sorted(maps.Keys(user.ConfigMap.Data))),
			"name the key "+config.ConfigMapKey+": "+edit)
	case written != "" && written == active.Annotation(config.AnnotationRefused):
		return finding.Failure(name, fmt.Sprintf("hash %s is active; %s was refused as a mass change: it removes, moves or stops announcing too many addresses, or sends an address in no pool to a new router", accepted, written),
			"kubectl baremetal check-config --cluster FILE lists them; if you mean it, set services.allowMassChange: true\n"+
				"if that command finds no reason any more, change a comment in the configuration to have it checked again")
	case user.Errors != "" && accepted != "":
		return finding.Failure(name, advice.ConfigMap(obs)+" has errors: "+user.Errors+"\nhash "+accepted+" stays active",
			"correct them, or upgrade if they are keys of a later release: "+edit)
	case user.Errors != "":
		return finding.Failure(name, advice.ConfigMap(obs)+" has errors: "+user.Errors, "correct them: "+edit)
	case obs.DryRun() && written != "" && differs:
		return finding.Warning(name, "hash "+written+" is used for the dry run, and "+describeActive(accepted), "only a controller without --observe-only activates a configuration")
	case accepted == "" && written != "":
		return finding.Failure(name, describeActive("")+": "+advice.ConfigMap(obs)+" is valid, but no controller has accepted it", "if that lasts, "+advice.ControllerLog(obs)+" shows why")
	case accepted == "" && len(obs.ConfiguredIn) > 0:
		return finding.Failure(name, describeActive("")+": the ConfigMap "+config.UserConfigMap+" is in namespace "+output.List(obs.ConfiguredIn)+", but belongs in "+obs.Namespace, create)
	case accepted == "":
		return finding.Failure(name, describeActive("")+": "+advice.ConfigMap(obs)+" does not exist", create)
	case written == "":
		return finding.Warning(name, describeActive(accepted)+", but "+advice.ConfigMap(obs)+" does not exist", "that is correct only if the controller reads a file (--cloud-config)")
	case differs:
		return finding.Failure(name, fmt.Sprintf("hash %s is active, but %s has %s", accepted, advice.ConfigMap(obs), written),
			"kubectl baremetal check-config --cluster FILE shows why; so does "+advice.Kubectl(obs)+" describe configmap "+config.UserConfigMap)
	case active.Config.Services.AllowMassChange:
		return finding.Warning(name, describeActive(accepted)+"; services.allowMassChange is on, so any edit may take all addresses away", "remove that key")
	}
	return finding.Pass(name, describeActive(accepted))
}

func describeActive(hash string) string {
	if hash == "" {
		return "no configuration is active"
	}
	return "hash " + hash + " is active"
}

const sameConfigurationCheck = "same-configuration"

// wantedHash returns the hash of the configuration that the announcers should use. That is the
// accepted configuration, or the user's in a dry run, where none is ever accepted.
func wantedHash(obs observed.State) string {
	if obs.DryRun() {
		return obs.Written.Value.Config.Hash
	}
	return obs.Accepted.Value.Config.Hash
}

// otherConfigurations warns about running announcers that do not use the active configuration. It
// returns nil if there are none.
func otherConfigurations(obs observed.State) []finding.Finding {
	wanted := wantedHash(obs)
	var differ []string
	for _, m := range obs.Reports.Plan.World.Members {
		hash := cmp.Or(obs.Reports.Summaries[m.Name].Member.Config, m.Config) // gossip may lag
		if !m.Away && wanted != "" && hash != "" && hash != wanted {
			differ = append(differ, m.Name+" ("+hash+")")
		}
	}
	if len(differ) == 0 {
		return nil
	}
	slices.Sort(differ)
	return []finding.Finding{finding.Warning(sameConfigurationCheck, "other configurations are used by "+finding.List(differ),
		"that is normal just after an edit; otherwise check that these announcers reach the API server")}
}

// sameConfiguration checks that all announcers use the active configuration, and that none needs a
// restart to apply it.
func sameConfiguration(obs observed.State) finding.Finding {
	const name = sameConfigurationCheck
	switch {
	case wantedHash(obs) == "":
		return finding.Inconclusive(name, "the active configuration is not known", "")
	case len(obs.Summaries) == 0:
		return finding.Inconclusive(name, finding.NoAnnouncer, "")
	}
	if found := otherConfigurations(obs); found != nil {
		return found[0]
	}
	for _, s := range obs.Summaries {
		if len(s.NeedsRestart) > 0 {
			return finding.Warning(name, observed.Unapplied(s), observed.RestartAdvice(obs.Cluster))
		}
	}
	return finding.Pass(name, "all announcers use "+wantedHash(obs))
}
