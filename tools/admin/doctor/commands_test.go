package doctor_test

import (
	"github.com/gregorbroker/gregor/tools/admin/doctor"
	"github.com/gregorbroker/gregor/tools/cli"
)

func init() {
	doctor.ConfigCommand = cli.ConfigCommand
	doctor.ShareCommand = cli.ShareCommand
	doctor.TopicCommand = cli.TopicCommand
	doctor.TxnCommand = cli.TxnCommand
}
