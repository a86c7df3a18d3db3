package command

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
)

func TestQuestionWithoutAnAnswerFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent, keyboard := io.Pipe()
		defer keyboard.Close()
		for name, in := range map[string]io.Reader{"silence": silent, "no input": strings.NewReader(""),
			"half an answer": io.MultiReader(strings.NewReader("y"), silent), "the script's next line": strings.NewReader("yes | true\n")} {
			if err := readAnswer(t.Context(), in, io.Discard); !errors.Is(err, ErrDeclined) {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}
