package config

import (
	"os"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

func TestChartValuesExistAndGetAHint(t *testing.T) {
	text, err := os.ReadFile("../../manifests/chart/values.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var values map[string]any
	if err := yaml.Unmarshal(text, &values); err != nil {
		t.Fatal(err)
	}
	for _, path := range chartValues {
		keys, below := strings.Split(path, "."), values
		for _, key := range keys {
			value, found := below[key]
			if !found {
				t.Errorf("the chart has no value %s", path)
			}
			below, _ = value.(map[string]any)
		}
		setting := strings.Join(keys, ": {") + ": true" + strings.Repeat("}", len(keys)-1)
		if _, err := Load([]byte(Smallest + setting)); err == nil || !strings.Contains(err.Error(), isChartValue) {
			t.Errorf("%s: %v", setting, err)
		}
	}
}
