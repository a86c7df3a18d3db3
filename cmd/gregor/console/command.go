package console

import (
	"context"
	"fmt"
	"net"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
)

// Command returns `gregor console`.
func Command() *cobra.Command {
	var cluster client.Options
	var o Options
	var listen string
	cmd := &cobra.Command{
		Use:   "console",
		Short: "Serve the web console for a cluster",
		Args:  command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cl, err := cluster.Open()
			if err != nil {
				return err
			}
			cl.Close()
			if o.Connection.Dialer, err = cluster.Dialer(); err != nil {
				return err
			}
			o.Connection.Brokers = cluster.Brokers
			ln, err := net.Listen("tcp", listen)
			if err != nil {
				return err
			}
			c := New(o)
			defer c.Close()
			server := &http.Server{Handler: c}
			context.AfterFunc(cmd.Context(), func() { server.Close() })
			fmt.Fprintf(cmd.OutOrStdout(), "The console is at http://%s\n", ln.Addr())
			if err := server.Serve(ln); cmd.Context().Err() == nil {
				return err
			}
			return nil
		},
	}
	cluster.Register(cmd)
	cmd.Flags().StringVar(&listen, "listen", "localhost:9095", "`address` of the console")
	cmd.Flags().BoolVar(&o.ReadOnly, "read-only", false, "refuse all changes")
	cmd.Flags().BoolVar(&o.HideRecords, "hide-records", false, "show no keys, values or headers of records")
	return cmd
}
