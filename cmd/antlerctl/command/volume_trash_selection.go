package command

import (
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	antlerv1 "antler/api/antler/v1"
)

// trashFlags select files in the trash, together with the arguments VOLUME [PATH...].
type trashFlags struct {
	all bool
	ids []string
}

func (f *trashFlags) addTo(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&f.ids, "id", nil, "only the file with this `ID` in the list; can be repeated")
	cmd.Flags().String("since", "", "only files deleted at or after this `TIME`: an age such as 2h, or 2030-01-31T12:00:00Z")
	cmd.Flags().String("until", "", "only files deleted at or before this `TIME`")
}

func (f *trashFlags) addWithAllTo(cmd *cobra.Command) {
	f.addTo(cmd)
	cmd.Flags().BoolVar(&f.all, "all", false, "the whole file system instead of one volume")
}

func (f *trashFlags) selection(cmd *cobra.Command, argv []string, now time.Time) (out *antlerv1.TrashSelection, err error) {
	if f.all == (len(argv) > 0) {
		return nil, usageErrorf(cmd, "give either VOLUME or --all")
	}

	out = &antlerv1.TrashSelection{All: f.all}
	if !f.all {
		out.Volume, out.Paths = argv[0], argv[1:]
	}

	for _, path := range out.GetPaths() {
		if !utf8.ValidString(path) {
			return nil, usageErrorf(cmd, "path %q is not UTF-8: select the file by its directory or with --id", path)
		}
	}

	for _, text := range f.ids {
		id, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return nil, usageErrorf(cmd, "--id %q: use a number from the ID column of \"antlerctl volume trash list\"", text)
		}

		out.Ids = append(out.Ids, uint32(id))
	}

	if out.Since, err = trashTimeFlag(cmd, "since", now); err == nil {
		out.Until, err = trashTimeFlag(cmd, "until", now)
	}

	return out, err
}

// trashTimeFlag parses a flag that holds a time or an age. It returns nil if the flag is absent.
func trashTimeFlag(cmd *cobra.Command, name string, now time.Time) (*timestamppb.Timestamp, error) {
	flag := cmd.Flag(name)
	if !flag.Changed {
		return nil, nil
	}

	if at, err := time.Parse(time.RFC3339, flag.Value.String()); err == nil {
		return timestamppb.New(at), nil
	}

	age, err := parseDuration(flag.Value.String())
	if err != nil {
		return nil, usageErrorf(cmd, "--%s %q: use an age such as 2h, or a time such as 2030-01-31T12:00:00Z", name, flag.Value)
	}

	return timestamppb.New(now.Add(-age).Truncate(time.Second)), nil
}
