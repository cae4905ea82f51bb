package replica

import (
	"errors"
	"os"

	"antler/services/authority/fsm"
)

// The methods in this file need r.mu.

// perform carries out a change other than an append. log is the position after it.
func (r *Replica) perform(c fsm.Change, log fsm.Log) (err error) {
	switch c.Op {
	case fsm.OpRotate:
		return r.rotate(log.Next)
	case fsm.OpInstallBegin:
		if r.upload != nil {
			err = errors.Join(os.Remove(r.upload.Name()), closeFile(&r.upload))
		}

		if r.uploaded = (file{}); err == nil {
			r.upload, err = r.createTemp()
		}
	case fsm.OpInstallData:
		_, err = r.upload.Write(c.Data)
		r.uploaded.add(c.Data)
	case fsm.OpInstallEnd:
		return r.install(log)
	}

	return err
}

func (r *Replica) last() *file { return &r.current.Segments[len(r.current.Segments)-1] }

func (r *Replica) appendLines(lines []byte) error {
	if _, err := r.segment.WriteAt(lines, r.last().Size); err != nil {
		return err
	}

	r.last().add(lines)
	r.notifyWritten()

	return nil
}

// trimSegment removes what a crash has left after the committed lines.
func (r *Replica) trimSegment() error {
	info, err := r.segment.Stat()
	if err != nil || info.Size() == r.last().Size {
		return err
	}

	return r.segment.Truncate(r.last().Size)
}

func (r *Replica) rotate(next uint64) error {
	if r.last().Version == next {
		return nil // the segment is empty
	}

	if err := r.trimSegment(); err != nil {
		return err
	}

	r.current.Segments = append(r.current.Segments, file{Version: next})

	return r.resume()
}

// install replaces the contents with the uploaded image.
func (r *Replica) install(log fsm.Log) error {
	r.uploaded.Version = log.Next
	installed := contents{Lineage: log.Lineage, Image: r.uploaded, Segments: []file{{Version: log.Next}}}

	temp := r.upload.Name()
	if err := errors.Join(closeFile(&r.upload), os.Rename(temp, r.path(installed.image().name))); err != nil {
		return err
	}

	r.current = installed

	return r.resume()
}

// resume opens the last segment for writing, and updates the data directory. It keeps the segment's content, which a
// replay may not have reached yet.
func (r *Replica) resume() error {
	defer r.notifyWritten()

	if err := closeFile(&r.segment); err != nil || r.current.Lineage == 0 {
		return err
	}

	segment, err := os.OpenFile(r.path(r.current.segment(*r.last()).name), os.O_WRONLY|os.O_CREATE, 0o640)
	if err != nil {
		return err
	}

	r.segment = segment

	if err := segment.Chown(r.owner, r.owner); err != nil {
		return err
	}

	return r.publish(false)
}
