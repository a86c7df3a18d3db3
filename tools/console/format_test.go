package console_test

import (
	"math"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tools/console/web"
)

func TestFormats(t *testing.T) {
	for _, c := range [][2]string{
		{web.Number(int64(math.MaxInt64)), "9,223,372,036,854,775,807"}, {web.Number(999), "999"}, {web.Number(-1), "–"},
		{web.ID(int64(1<<53 + 1)), "9007199254740993"},
		{web.Duration(59999 * time.Millisecond), "59.9 s"}, {web.Duration(200 * time.Minute), "3 h 20 min"}, {web.Duration(7 * 24 * time.Hour), "7 d"},
		{web.Rounded(0), "0"}, {web.Rounded(1.0 / 60), "0.017"}, {web.Rounded(999.6), "1 k"}, {web.Rounded(1_234_567), "1.23 M"},
		{web.Text("a\u202eb\x00\xff"), `a\u202eb\x00\xff`},
		{web.Text("\ufeff{}\u200b"), `\ufeff{}\u200b`}, {web.Text("👩\u200d👧"), "👩\u200d👧"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %s, want %s", c[0], c[1])
		}
	}
}

func TestShownCommandMeansTheSameInAShell(t *testing.T) {
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip("there is no bash")
	}
	names := []string{markup, "", "a b", "it's", "=x", "~", "*", "a\nb\\n'\xff1\x1b", "zoë", "a\u202eb", "\u009b"}
	line := web.NewSite(web.Settings{}).Line(web.Gregor("x", names...).Flag("flag", "--other").Input(markup+"\n", false))
	shell := exec.Command(bash, "-c", `gregor() { printf '%s\0' "$@"; cat; }; `+line)
	shell.Env = append(shell.Environ(), "LC_ALL=C")
	out, err := shell.Output()
	if want := "x\x00" + strings.Join(names, "\x00") + "\x00--flag\x00--other\x00" + markup + "\n"; err != nil || string(out) != want {
		t.Errorf("%s\ngives %q, %v\nwant  %q", line, out, err, want)
	}
}
