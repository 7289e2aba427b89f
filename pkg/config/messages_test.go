package config

import (
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
)

// The constants are copies, because exported names may not mention an internal package.
func TestExportedTextsMatchTheConditionPackage(t *testing.T) {
	for _, pair := range [][2]string{{InNoSubnet, condition.InNoSubnet}, {KeptIfRoutedVia, condition.KeptIfRoutedVia}} {
		if pair[0] != pair[1] {
			t.Errorf("this package has %q, and conditions have %q", pair[0], pair[1])
		}
	}
}
