package main

import (
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// order counts in two files, in the write order of a database: each number is written to log and synced before it is
// written to page, so page is never ahead. Only the first write to page is synced. On SIGTERM, order prints the last
// number and the duration of its longest iteration in milliseconds.
func order(log, page string) error {
	first, err := os.OpenFile(log, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	defer first.Close()

	second, err := os.OpenFile(page, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	defer second.Close()

	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)

	longest := time.Duration(0)

	for i := 1; ; i++ {
		begun := time.Now()

		err = writeNumber(first, i)
		if err == nil {
			err = first.Sync()
		}

		if err == nil {
			err = writeNumber(second, i)
		}

		if err == nil && i == 1 {
			err = second.Sync()
		}

		if err != nil {
			return err
		}

		longest = max(longest, time.Since(begun))

		select {
		case <-stop:
			fmt.Println(i, longest.Milliseconds())

			return nil
		default:
		}
	}
}

// writeNumber writes a number at the start of a file.
func writeNumber(file *os.File, number int) error {
	_, err := file.WriteAt(fmt.Appendf(nil, "%08d\n", number), 0)

	return err
}
