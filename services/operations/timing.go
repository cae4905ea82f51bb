package operations

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	antlerv1 "antler/api/antler/v1"
	"antler/services/operations/apierror"
	"antler/services/timing"
)

// SetTiming records a timing profile in the replicated state. The reason is optional, because the change loses nothing.
func (r *Runner) SetTiming(ctx context.Context, operator string, request *antlerv1.SetTimingRequest) (*antlerv1.SetTimingResponse, error) {
	profile, valid := strings.ToLower(strings.TrimSpace(request.GetProfile())), append(timing.ProfileNames(), timing.NoProfile)
	if !slices.Contains(valid, profile) {
		return nil, apierror.BadField("profile", fmt.Sprintf("%q is not a timing profile: use one of %s", request.GetProfile(), strings.Join(valid, ", ")))
	}

	err := r.options.Authority.SetTimingProfile(ctx, profile, operator, cmp.Or(strings.TrimSpace(request.GetReason()), "no reason given"))
	if err != nil {
		return nil, apierror.Wrap(err, "set the timing profile")
	}

	return &antlerv1.SetTimingResponse{Profile: profile}, nil
}
