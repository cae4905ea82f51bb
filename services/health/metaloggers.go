package health

import (
	"fmt"
	"time"

	"antler/api/config"
	"antler/api/constants"
)

// metaloggerLate is for how long a metalogger may have written nothing down. The master makes a
// change each half minute, and one that begins anew fetches all metadata first.
const metaloggerLate = 5 * time.Minute

// metaloggerProblem is told by the node that serves, which knows for how long it has. One that
// doesn't run is a problem of its own, and an older antlerd doesn't tell how far it is.
func (v View) metaloggerProblem(list *problemList, member config.Member) {
	report := v.Reports[member.Name].Report
	last := report.Metalogger.LastChange

	switch {
	case !member.Has(config.RoleMetalogger) || report.Version != v.Reports[v.Self].Report.Version:
		return
	case !v.IsActive(v.Self) || v.ActiveSince.IsZero() || v.Now.Sub(v.ActiveSince) < metaloggerLate || v.Now.Sub(last) < metaloggerLate:
		return
	}

	has := "nothing"
	if !last.IsZero() {
		has = "no change after " + last.UTC().Format(time.RFC3339)
	}

	list.warn(member.Name, fmt.Sprintf("the metalogger on %s has %s: should both replicas be lost, what came then is lost as well", member.Name, has),
		fmt.Sprintf("`antlerctl logs mfsmetalogger -n %s` says why; look whether there is room below %s", member.Name, constants.StateDir)).Reason = "METALOGGER_BEHIND"
}
