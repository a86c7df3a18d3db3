package command

import (
	"errors"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/tools/human"
)

// ReadNumbersAsShown changes the flags of a command and its subcommands. Numbers become decimal, where pflag reads 010
// as 8. Durations are read by ParseDuration, and a number that the help calls `bytes` may have a unit.
func ReadNumbersAsShown(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		ReadNumbersAsShown(sub)
	}
	cmd.Flags().VisitAll(convertFlag)
	cmd.PersistentFlags().VisitAll(convertFlag)
}

func convertFlag(f *pflag.Flag) {
	convert := decimal
	switch kind := strings.TrimPrefix(f.Value.Type(), "u"); {
	case kind == "duration":
		convert = goDuration
	case !strings.HasPrefix(kind, "int"):
		return
	case strings.HasSuffix(kind, "Slice"):
		convert = decimals
	case strings.Contains(f.Usage, "`bytes`"):
		convert = byteCount
	}
	f.Value = convertedValue{f.Value, convert}
	if f.DefValue == "0s" || f.DefValue == "[]" { // pflag's help omits these only for its own types
		f.DefValue = ""
	}
}

// convertedValue converts a text to the spelling that pflag expects.
type convertedValue struct {
	pflag.Value
	convert func(string) (string, error)
}

// Set implements pflag.Value.
func (v convertedValue) Set(text string) error {
	text, err := v.convert(text)
	if err == nil && v.Value.Set(text) != nil {
		return errors.New("the number is out of range")
	}
	return err
}

var decimalText = lazyregexp.New(`^([+-]?)[0_]*(\d+(?:_\d+)*)$`)

func decimal(text string) (string, error) {
	parts := decimalText.FindStringSubmatch(strings.TrimSpace(text))
	if parts == nil {
		return "", errors.New("write a whole decimal number, such as 1200")
	}
	return parts[1] + parts[2], nil
}

func decimals(text string) (_ string, err error) {
	list := strings.Split(text, ",")
	for i := 0; i < len(list) && err == nil; i++ {
		list[i], err = decimal(list[i])
	}
	return strings.Join(list, ","), err
}

func byteCount(text string) (string, error) {
	if number, err := decimal(text); err == nil {
		return number, nil
	}
	n, err := human.ParseBytes(text)
	return strconv.FormatInt(n, 10), err
}

func goDuration(text string) (string, error) {
	d, err := human.ParseDuration(text)
	return d.String(), err
}
