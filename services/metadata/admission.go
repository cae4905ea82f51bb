package metadata

import (
	"errors"
	"os"
	"strconv"

	"go.uber.org/zap"

	"antler/api/events"
	"antler/api/resources"
	"antler/services/host/atomicfile"
)

// expectChunkservers tells the master how many chunkservers must be connected before it serves writes, which it holds
// for at most ChunkserverWait after its start (image/moosefs/src/master/antler_hold.h). With too few, MooseFS would
// create a new chunk with one copy, acknowledge writes to it, and add the second copy a minute later.
func (m *master) expectChunkservers(count int) {
	content := strconv.Itoa(count) + "\n"
	if content == m.chunkserverCount {
		return
	}

	m.chunkserverCount = content

	err := atomicfile.WriteVolatile(m.ChunkserverCountPath, []byte(content), 0o644)
	if err != nil {
		// The previous count may be too low. Without one, the master holds writes for the whole wait.
		m.logger.Warn("failed to write the number of expected chunkservers; writes will be delayed after a start",
			zap.Error(errors.Join(err, os.Remove(m.ChunkserverCountPath))))
	}
}

// admit allows client requests to a master that has loaded the right metadata.
func (m *master) admit(spec *resources.MasterSpecSpec) {
	err := m.Gate.Allow()
	if err != nil {
		if !m.gateErrorLogged {
			m.logger.Warn("failed to open the client gate; clients may be blocked", zap.Error(err))
		}

		m.gateErrorLogged = true

		return
	}

	m.gated = false
	m.emit(events.MetadataClientsAdmitted, "client requests are admitted: %d chunkservers connected, writes wait for %d", m.status.Chunkservers, spec.Chunkservers)
}
