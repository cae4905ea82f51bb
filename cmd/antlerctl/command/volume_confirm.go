package command

import (
	"context"
	"errors"
	"fmt"
	"io"

	"google.golang.org/protobuf/proto"
)

// confirmVolumeLoss reports whether to carry out a plan. Without yes it asks on a terminal, and elsewhere prints the
// plan as the result of a dry run.
func (a *app) confirmVolumeLoss(ctx context.Context, plan proto.Message, loss string, yes bool) (bool, error) {
	if yes {
		a.note("%s", loss)

		return true, nil
	}

	if a.Terminal == nil || a.output != formatTable {
		return false, a.showSentence(plan, "%s\n\nNothing was changed. To proceed, repeat the command with --yes.", loss)
	}

	answer, err := a.ask(ctx, loss+"\n\nType \"yes\" to proceed: ")
	if err == nil && answer != "yes" {
		err = errors.New(`the answer was not "yes"; nothing was changed`)
	}

	return err == nil, err
}

// volumeLossHelp ends the help of the commands that use confirmVolumeLoss.
const volumeLossHelp = `

The command first shows what would be lost. On a terminal it then asks. Elsewhere, and with
-o json or yaml, it is a dry run unless you add --yes.`

// showSentence is show for a result whose table format is plain text.
func (a *app) showSentence(reply proto.Message, format string, values ...any) error {
	return a.show(reply, func(w io.Writer) error {
		_, err := fmt.Fprintf(w, format+"\n", values...)

		return err
	})
}
