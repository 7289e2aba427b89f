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

// folder is what the files below a folder come to.
type folder struct {
	sources []migrate.Source
	unread  []migrate.Remark // files that may not be read: losses, as nobody knows what is in them
	others  []string         // files that are neither YAML nor JSON
}

// readSources reads files, and of folders all YAML and JSON below them, each
// once.
func readSources(names []string, stdin io.Reader) (folder, error) {
	var all folder
	for _, name := range names {
		if info, err := os.Stat(name); name != "-" && err == nil && info.IsDir() {
			all.read(name)
			continue
		}
		text, err := readFile(name, stdin)
		if err != nil {
			return folder{}, err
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

// read adds the files below a folder. Hidden ones are the business of other
// programs, such as git.
func (f *folder) read(root string) {
	root += string(filepath.Separator)                                             // or WalkDir would not enter a root that is a symbolic link
	_ = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error { // every error is in unread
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

// isYAML tells by its name whether a file has YAML or JSON in it.
func isYAML(path string) bool {
	return slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(path))) || filepath.Base(path) == "Kustomization"
}

// notes tells of the files that were not looked at.
func (f folder) notes() []migrate.Remark {
	if len(f.others) == 0 {
		return nil
	}
	return []migrate.Remark{{Message: "skipped, because their names do not end in .yaml, .yml or .json: " + output.FirstN(f.others, 5)}}
}
