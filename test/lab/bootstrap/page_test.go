package bootstrap

import (
	"context"
	"fmt"
	"html"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
)

// pageTimeout is the time after which the status page shows that it is out of date. It is shorter
// than the 45 s after which client-go would give up a dead connection by itself.
const pageTimeout = 30 * time.Second

// openPage starts the ui command, which runs until the lab goes down. Its kubeconfig names the
// control plane's IP, so each move of that IP breaks its connection.
func (c *cluster) openPage(t *testing.T) {
	_, err := c.Start(lab.Client, "ui", []string{filepath.Join(c.programs, "kubectl-baremetal"), "--kubeconfig", c.AdminKubeconfig(), "ui"}, nil)
	expect.Must(t, err)
	c.pageShowsOwner(t, c.owner(t, machines...))
}

// pageShowsOwner reloads the page until it shows owner, and each of the further texts.
func (c *cluster) pageShowsOwner(t *testing.T, owner string, texts ...string) {
	t.Helper()
	texts = append(texts, "("+endpoint+")", "<p>"+address4+", "+address6+": owned by "+owner+"</p>")
	client := c.HTTPClient(lab.Client)
	client.Timeout = pageTimeout // the page waits for the pod on a dead node
	began, loads := time.Now(), 0
	expect.Within(t, pageTimeout, "the status page to show the owner "+owner, func(ctx context.Context) error {
		loads++
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1:8958/", nil)
		if err != nil {
			return err
		}
		response, err := client.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		page, err := io.ReadAll(response.Body)
		if err != nil {
			return err
		}
		_, body, _ := strings.Cut(html.UnescapeString(string(page)), "<body")
		body, _, _ = strings.Cut(body, "<script>")
		for _, text := range texts {
			if !strings.Contains(body, text) {
				return fmt.Errorf("it lacks %q:\n%s", text, body)
			}
		}
		return nil
	})
	t.Logf("the status page shows the owner %s at load %d, after %v", owner, loads, time.Since(began).Round(time.Millisecond))
}
