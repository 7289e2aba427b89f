package dump

import (
	"strings"
	"testing"
)

func TestSecretsInTextsAreMasked(t *testing.T) {
	for text, want := range map[string]string{
		"password: a b":                      "password: MASKED",
		"--bgp-password x\nnext":             "--bgp-password MASKED\nnext",
		"api_token=abc":                      "api_token=MASKED",
		`{"secretKey": "abc", "a": "b"}`:     `{"secretKey": "MASKED", "a": "b"}`,
		`{\"secretKey\": \"a b\", \"a\": 1}`: `{\"secretKey\": \"MASKED\", \"a\": 1}`,
		"passwordSecret: router":             "passwordSecret: router",
		"the password is wrong":              "the password is wrong",
		"why=\"the password: there is no Secret kube-system/tor\"": "why=\"the password: there is no Secret kube-system/tor\"",
		"Authorization: Bearer abc":                                "Authorization: MASKED",
		"address: 192.0.2.1":                                       "address: 192.0.2.1",
		"# db.password = x, y: z\nok":                              "# db.password = MASKED\nok",
		"level=info api_key=abc node=n1":                           "level=info api_key=MASKED node=n1",
		"private_key: abc":                                         "private_key: MASKED",
		"access_key: abc":                                          "access_key: MASKED",
		"API key: abc":                                             "API key: MASKED",
		"pwd=abc;user=me":                                          "pwd=MASKED;user=me",
		"a token and then password=abc":                            "a token and then password=MASKED",
		"GET /v1?access_token=abc&limit=5":                         "GET /v1?access_token=MASKED&limit=5",
		"https://me:s3cret@example.com/x":                          "https://me:MASKED@example.com/x",
		"redis://:s3/cr@t@db:6379":                                 "redis://:MASKED@db:6379",
		"proxy me:s3cret@192.0.2.1:3128":                           "proxy me:MASKED@192.0.2.1:3128",
		"image ccm-baremetal:v1.0.0@sha256:0123456789":             "image ccm-baremetal:v1.0.0@sha256:0123456789",
		"http://192.0.2.1:7957/readyz":                             "http://192.0.2.1:7957/readyz",
		"password: |\n  line 1\n\n  line 2\nuser: me\n":            "password: |\n  MASKED\nuser: me\n",
		"- token: >-\n    abc\n  user: me\n":                       "- token: >-\n    MASKED\n  user: me\n",
		"tokens:\n- abc\n- def\nuser: me\n":                        "tokens:\n  MASKED\nuser: me\n",
		"password:\nuser: me\n":                                    "password:\nuser: me\n",
		" neighbor 192.0.2.1 password hush\n bfd\n":                " neighbor 192.0.2.1 password MASKED\n bfd\n",
		"sent Bearer abcdefghijklmnopqrstuvwxyz":                   "sent Bearer MASKED",
		"a eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJrIn0.c2lnbmF0 b":        "a MASKED b",
		"<password>abc</password><user>me</user>":                  "<password>MASKED</password><user>me</user>",
		"key -----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4\n\nMIIE\n-----END RSA PRIVATE KEY----- end": "key MASKED end",
		"cut -----BEGIN PRIVATE KEY-----\nMIIEabc/+=\nMIIE":                                            "cut MASKED",
	} {
		if got := maskText(text); got != want {
			t.Errorf("%q became\n%q, want\n%q", text, got, want)
		}
	}
}

func TestCausesStayReadable(t *testing.T) {
	for _, cause := range []string{
		`secrets is forbidden: User "me" cannot list resource "secrets" in API group "" in the namespace "kube-system"`,
		`Get "https://192.0.2.1:6443/api/v1/namespaces/kube-system/secrets?limit=500": dial tcp 192.0.2.1:6443: connect: connection refused`,
		"open /var/run/secrets/kubernetes.io/serviceaccount/token: no such file or directory",
		"get credentials: exec: executable aws not found",
		"the password: there is no Secret kube-system/tor",
	} {
		if got := maskError(cause); got != cause {
			t.Errorf("%s\nbecame\n%s", cause, got)
		}
	}
	if got := maskError("login with token=abc and password: hunter2"); got != "login with token=MASKED and password: MASKED" {
		t.Error(got)
	}
}

func TestSecretsInObjectsAreMasked(t *testing.T) {
	text, err := masked([]byte(`{"args": ["--token", "hunter2", "--user", "me"], "env": [{"name": "API_KEY", "value": "hunter2"}],
		"auths": {"example.com": {"auth": "hunter2"}}, "pwd": "hunter2", "access_key": "hunter2", "clientKeyData": "hunter2",
		"secret": {"secretName": "bgp-tor"}, "pin-token": 5}`))
	if err != nil || strings.Contains(string(text), "hunter2") || !strings.Contains(string(text), "bgp-tor") || !strings.Contains(string(text), `"me"`) {
		t.Errorf("%v: %s", err, text)
	}
}

func TestSwitchesWithSecretNamesStayReadable(t *testing.T) {
	text, err := masked([]byte(`{"useToken": false, "password": null, "pin-token": 5}`))
	const want = `{"password":null,"pin-token":"MASKED","useToken":false}`
	if got := strings.Join(strings.Fields(string(text)), ""); err != nil || got != want {
		t.Errorf("got %s, want %s: %v", got, want, err)
	}
}
