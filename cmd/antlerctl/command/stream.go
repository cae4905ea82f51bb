package command

import (
	"context"
	"errors"
	"io"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"antler/api/client"
)

// stream prints each message of a server stream until the stream closes. With follow there is no default timeout, and
// Ctrl-C stops it.
func stream[T proto.Message, S interface{ Recv() (T, error) }](
	a *app, cmd *cobra.Command, follow bool,
	call func(context.Context, *client.Conn) (S, error), line func(io.Writer, T) error,
) error {
	timeout := defaultTimeout
	if follow {
		timeout = 0
	}

	ctx, cancel := a.withTimeout(cmd.Context(), timeout)
	defer cancel()

	conn, err := a.connect(ctx)
	if err != nil {
		return err
	}
	defer closeConn(conn)

	items, err := call(ctx, conn)
	if err != nil {
		return err
	}

	for {
		item, err := items.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}

		if err != nil {
			return err
		}

		err = a.showItem(item, func(w io.Writer) error { return line(w, item) })
		if err != nil {
			return err
		}
	}
}
