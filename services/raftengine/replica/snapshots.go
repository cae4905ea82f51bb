package replica

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"antler/services/authority/fsm"
)

// Snapshot implements consensus.Changelog.
func (r *Replica) Snapshot(state []byte) (raft.FSMSnapshot, error) {
	if r.transfers.recent() {
		return nil, errors.New("another node is catching up from the last snapshot, and needs the entries after it")
	}

	if applied, _ := r.State(); applied.Log.Installing {
		return nil, errors.New("an image is being installed")
	}

	snapshot := localSnapshot{Format: manifestFormat, State: state}

	err := r.withFiles(func() error {
		snapshot.contents = r.current.clone()

		return nil
	})

	return snapshot, err
}

// Restore implements consensus.Changelog. It reads only the manifest, because the snapshot's files are in place.
func (r *Replica) Restore(from io.Reader) ([]byte, error) {
	m, err := readManifest(from)
	if err != nil {
		return nil, err
	}

	state, index, err := fsm.DecodeState(m.State)
	if err != nil {
		return nil, err
	}

	r.stateMu.Lock()
	r.pending = nil
	r.stateMu.Unlock()

	err = r.withFiles(func() error {
		r.current = m.contents

		return r.resume()
	})
	if err == nil {
		r.Apply(index, state, nil)
	}

	return m.State, err
}

// localSnapshot is a snapshot of this node's own files.
type localSnapshot manifest

// Persist implements raft.FSMSnapshot.
func (s localSnapshot) Persist(to raft.SnapshotSink) error {
	own, ok := to.(*sink)
	if !ok {
		return fmt.Errorf("write a snapshot to a sink of type %T", to)
	}

	own.manifest = manifest(s)

	return nil
}

// Release implements raft.FSMSnapshot.
func (localSnapshot) Release() {}

// snapshotStore is the raft.SnapshotStore. It stores manifests, and streams them together with their files.
type snapshotStore struct{ *Replica }

// List implements raft.SnapshotStore.
func (s snapshotStore) List() ([]*raft.SnapshotMeta, error) { return s.snapshots.List() }

// Create implements raft.SnapshotStore.
func (s snapshotStore) Create(
	version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, transport raft.Transport,
) (raft.SnapshotSink, error) {
	inner, err := s.snapshots.Create(version, index, term, configuration, configurationIndex, transport)
	if err != nil {
		return nil, s.fail(err)
	}

	return &sink{SnapshotSink: inner, replica: s.Replica, index: index}, nil
}

// Open implements raft.SnapshotStore.
func (s snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.snapshotMu.Lock()
	defer s.snapshotMu.Unlock()

	meta, m, err := s.readSnapshot(id)
	if err != nil {
		return nil, nil, err
	}

	header, err := encodeHeader(m)
	if err != nil {
		return nil, nil, err
	}

	stream := &snapshotStream{transfers: &s.transfers, headerLeft: len(header)}
	parts := []io.Reader{bytes.NewReader(header)}
	meta.Size = int64(len(header))

	for _, f := range m.files() {
		part, err := s.open(f, file{})
		if err != nil {
			return nil, nil, errors.Join(err, stream.Close())
		}

		parts, stream.files = append(parts, part), append(stream.files, part)
		meta.Size += f.Size
	}

	stream.from = io.MultiReader(parts...)

	return meta, stream, nil
}

func (r *Replica) readSnapshot(id string) (*raft.SnapshotMeta, manifest, error) {
	meta, from, err := r.snapshots.Open(id)
	if err != nil {
		return nil, manifest{}, err
	}

	defer from.Close()

	m, err := readManifest(from)

	return meta, m, err
}

// lastSnapshot returns the index and the manifest of the snapshot, or zeros if there is none.
func (r *Replica) lastSnapshot() (uint64, manifest, error) {
	list, err := r.snapshots.List()
	if err != nil || len(list) == 0 {
		return 0, manifest{}, err
	}

	_, m, err := r.readSnapshot(list[0].ID)

	return list[0].Index, m, err
}

// snapshotStream is a manifest followed by its files.
type snapshotStream struct {
	from       io.Reader
	files      []io.Closer
	headerLeft int
	transfers  *transfers
}

// Read implements io.Reader. Only a transfer to another node reads beyond the manifest.
func (s *snapshotStream) Read(p []byte) (int, error) {
	n, err := s.from.Read(p)
	if s.headerLeft -= n; s.headerLeft < -copyBufferSize {
		s.transfers.touch()
	}

	return n, err
}

// Close implements io.Closer. Raft may call it twice.
func (s *snapshotStream) Close() (err error) {
	for _, f := range s.files {
		err = errors.Join(err, f.Close())
	}

	s.files = nil

	return err
}

// Snapshots are postponed until catchUpTime after a transfer, so that the log is not compacted before the receiver has
// it. maxPostponement keeps a receiver that always fails from filling the disk with the log.
const (
	catchUpTime     = 30 * time.Second
	maxPostponement = 30 * time.Minute
)

// transfers tracks the sending of snapshots.
type transfers struct {
	mu          sync.Mutex
	first, last time.Time
}

func (t *transfers) touch() {
	t.mu.Lock()
	defer t.mu.Unlock()

	if time.Since(t.last) > catchUpTime {
		t.first = time.Now()
	}

	t.last = time.Now()
}

func (t *transfers) recent() bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	return time.Since(t.last) < catchUpTime && time.Since(t.first) < maxPostponement
}

// sink stores a snapshot: either a local one, whose manifest is set directly, or one that another node streams.
type sink struct {
	raft.SnapshotSink

	replica  *Replica
	index    uint64
	manifest manifest
	// pipe leads to the goroutine that unpacks a stream. It sends its result to unpacked, after it has set manifest and
	// temps, the received files.
	pipe     *io.PipeWriter
	unpacked chan error
	temps    []string
}

// Write implements raft.SnapshotSink.
func (s *sink) Write(p []byte) (int, error) {
	if s.pipe == nil {
		from, to := io.Pipe()
		s.pipe, s.unpacked = to, make(chan error, 1)

		go func() {
			err := s.unpack(from)
			from.CloseWithError(err)

			s.unpacked <- err
		}()
	}

	return s.pipe.Write(p)
}

func (s *sink) unpack(from io.Reader) (err error) {
	if s.manifest, err = readManifest(from); err != nil {
		return err
	}

	for _, f := range s.manifest.files() {
		temp, err := s.replica.receive(from, f)
		if err != nil {
			return fmt.Errorf("receive the snapshot: %w", err)
		}

		s.temps = append(s.temps, temp)
	}

	return nil
}

// finishStream waits until the stream, if there is one, is unpacked.
func (s *sink) finishStream() error {
	if s.pipe == nil {
		return nil
	}

	_ = s.pipe.Close()
	s.pipe = nil

	return <-s.unpacked
}

// Cancel implements raft.SnapshotSink.
func (s *sink) Cancel() error {
	_ = s.finishStream()

	for _, temp := range s.temps {
		_ = os.Remove(temp)
	}

	return s.SnapshotSink.Cancel()
}

// Close implements raft.SnapshotSink.
func (s *sink) Close() error {
	if err := s.finishStream(); err != nil {
		return errors.Join(err, s.Cancel())
	}

	r := s.replica

	r.snapshotMu.Lock()
	defer r.snapshotMu.Unlock()

	// A received snapshot has overtaken this one, and may have removed its files.
	if index, _, _ := r.lastSnapshot(); index > s.index {
		return errors.Join(errors.New("there is a newer snapshot"), s.Cancel())
	}

	if err := s.commit(); err != nil {
		return errors.Join(r.fail(fmt.Errorf("write a snapshot: %w", err)), s.Cancel())
	}

	return r.collect(s.manifest.contents)
}

// commit flushes the files, and then stores the manifest. A received segment begins with the local segment of the same
// name, so the previous snapshot stays valid meanwhile.
func (s *sink) commit() error {
	r, named := s.replica, s.manifest.files()

	for i, temp := range s.temps {
		if err := os.Rename(temp, r.path(named[i].name)); err != nil {
			return err
		}
	}

	header, err := encodeHeader(s.manifest)
	if err = errors.Join(err, r.syncFiles(s.manifest.contents)); err != nil {
		return err
	}

	if _, err := s.SnapshotSink.Write(header); err != nil {
		return err
	}

	return s.SnapshotSink.Close()
}
