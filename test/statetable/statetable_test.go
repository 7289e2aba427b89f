package statetable

import "testing"

func TestReplaceChangesOnlyTheTableUnderTheHeading(t *testing.T) {
	const (
		before = "## A\n\n| a |\n\n## B\n\nText.\n\n"
		after  = "\nMore text.\n\n| b |\n\n## C\n\n## D\n\n| d |\n"
		page   = before + "| old |\n|---|\n| row |\n" + after
	)
	rows := [][]string{{"From", "To"}, {"off", "on"}}
	got, err := replace(page, "## B", rows)
	if want := before + "| From | To |\n|---|---|\n| off | on |\n" + after; got != want || err != nil {
		t.Errorf("got %q, %v\nwant %q", got, err, want)
	}
	for heading, want := range map[string]string{"## C": `no table under "## C"`, "## E": `no heading "## E"`} {
		if _, err := replace(page, heading, rows); err == nil || err.Error() != want {
			t.Errorf("%s: got %v, want %s", heading, err, want)
		}
	}
}
