package inspect

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/migrate"
)

// sourceFiles collects the input files of an import.
type sourceFiles struct {
	sources []migrate.Source
	unread  []migrate.Remark // unreadable files; reported as losses, because their content is unknown
	others  []string         // files that are neither YAML nor JSON
}

// readSources reads the named files, and all YAML and JSON files below the named directories. The
// name "-" means stdin. Duplicates are dropped.
func readSources(names []string, stdin io.Reader) (sourceFiles, error) {
	var all sourceFiles
	for _, name := range names {
		if info, err := os.Stat(name); name != "-" && err == nil && info.IsDir() {
			all.read(name)
			continue
		}
		text, err := readFile(name, stdin)
		if err != nil {
			return sourceFiles{}, err
		}
		all.sources = append(all.sources, migrate.Source{Name: name, Text: text})
	}
	seen := map[string]bool{}
	all.sources = slices.DeleteFunc(all.sources, func(s migrate.Source) bool {
		path := filepath.Clean(s.Name)
		defer func() { seen[path] = true }()
		return seen[path]
	})
	return all, nil
}

// read adds the configuration files below root to f, and records the files that are unreadable or
// of another type. It skips hidden files and directories, such as .git.
func (f *sourceFiles) read(root string) {
	root += string(filepath.Separator)                                             // makes WalkDir follow a root that is a symbolic link
	_ = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error { // errors are recorded in f.unread
		switch hidden := path != root && strings.HasPrefix(filepath.Base(path), "."); {
		case err != nil:
			f.unread = append(f.unread, migrate.Remark{Source: path, Message: "not read, and so not carried over: " + err.Error()})
		case hidden && d.IsDir():
			return fs.SkipDir
		case hidden || d.IsDir():
		case !isYAML(path) && d.Name() != "keepalived.conf":
			f.others = append(f.others, path)
		default:
			text, err := readFile(path, nil)
			if err != nil {
				f.unread = append(f.unread, migrate.Remark{Source: path, Message: "not read, and so not carried over: " + err.Error()})
				return nil
			}
			f.sources = append(f.sources, migrate.Source{Name: path, Text: text})
		}
		return nil
	})
}

// isYAML reports whether a file's name indicates YAML or JSON.
func isYAML(path string) bool {
	return slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(path))) || filepath.Base(path) == "Kustomization"
}

// notes returns a note that lists the files skipped because of their extension, or nil if there are
// none.
func (f sourceFiles) notes() []migrate.Remark {
	if len(f.others) == 0 {
		return nil
	}
	return []migrate.Remark{{Message: "skipped, because their names do not end in .yaml, .yml or .json: " + output.FirstN(f.others, 5)}}
}
