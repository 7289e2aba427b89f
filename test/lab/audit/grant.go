package audit

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// A Grant is a right of an account, and whether the account has used it.
type Grant struct {
	Account string
	Right   Right
	Used    bool
}

// Same reports whether two grants give the same permission to the same account.
func (g Grant) Same(other Grant) bool {
	return g.Account == other.Account && g.Right.Namespace == other.Right.Namespace && g.Right.String() == other.Right.String()
}

// Unused returns the grants of rights that their accounts have used nowhere.
func Unused(grants []Grant) []Grant {
	return slices.DeleteFunc(slices.Clone(grants), func(g Grant) bool {
		return slices.ContainsFunc(grants, func(other Grant) bool { return other.Used && other.Same(g) })
	})
}

// Gather saves this run's grants in dir, and returns the grants of all runs. It returns nil until
// every run has saved its grants, so the last run to finish gets the result.
func Gather(dir, run string, runs []string, mine []Grant) ([]Grant, error) {
	text, err := json.Marshal(mine)
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir, run)
	if err := errors.Join(os.WriteFile(path+".new", text, 0o600), os.Rename(path+".new", path)); err != nil {
		return nil, err
	}
	all := []Grant{}
	for _, run := range runs {
		text, err := os.ReadFile(filepath.Join(dir, run))
		if errors.Is(err, fs.ErrNotExist) {
			return nil, nil
		}
		var grants []Grant
		if err := errors.Join(err, json.Unmarshal(text, &grants)); err != nil {
			return nil, err
		}
		all = append(all, grants...)
	}
	return all, nil
}
