package provisioner

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"antler/services/kubernetes/csidriver"
)

func newAttributesClass(name, trashTime string) *storagev1.VolumeAttributesClass {
	return &storagev1.VolumeAttributesClass{
		ObjectMeta: metav1.ObjectMeta{Name: name}, DriverName: csidriver.DriverName, Parameters: map[string]string{"trashTime": trashTime},
	}
}

// withClassChange makes a bound claim have one VolumeAttributesClass and request another. Either may be empty.
func withClassChange(from, to string) func(*corev1.PersistentVolumeClaim) {
	return func(c *corev1.PersistentVolumeClaim) {
		if from != "" {
			c.Spec.VolumeAttributesClassName, c.Status.CurrentVolumeAttributesClassName = &from, &from
		}

		markBound(c)

		if to != "" {
			c.Spec.VolumeAttributesClassName = &to
		}
	}
}

// setModifyAttempt records a modification attempt in the claim's status.
func setModifyAttempt(c *corev1.PersistentVolumeClaim, target string, state corev1.PersistentVolumeClaimModifyVolumeStatus) {
	c.Status.ModifyVolumeStatus = &corev1.ModifyVolumeStatus{TargetVolumeAttributesClassName: target, Status: state}
	c.Status.Conditions = []corev1.PersistentVolumeClaimCondition{
		{Type: corev1.PersistentVolumeClaimVolumeModifyingVolume}, {Type: corev1.PersistentVolumeClaimVolumeModifyVolumeError}, {Type: "Others"},
	}
}

// requireModified checks that the claim and its persistent volume name the class want, and that no attempt is left in
// the status.
func (fx *fixture) requireModified(t *testing.T, want string) {
	t.Helper()

	current := fx.claim(t)
	require.Equal(t, want, currentAttributesClass(current))
	require.Equal(t, want, deref(fx.volumes(t)[0].Spec.VolumeAttributesClassName))
	require.Nil(t, current.Status.ModifyVolumeStatus)

	for _, c := range current.Status.Conditions {
		require.EqualValues(t, "Others", c.Type)
	}

	require.False(t, claimNeedsSync(current))
}

func TestModifyAppliesAttributesClass(t *testing.T) {
	for _, from := range []string{"", "old"} {
		claim := newClaim(withClassChange(from, "new"))
		fx := newFixture(claim, newTestPV(claim, newStorageClass(nil), corev1.VolumeBound), newAttributesClass("old", "1h"), newAttributesClass("new", "2h"))

		require.True(t, claimNeedsSync(claim))
		require.NoError(t, fx.syncClaim(t.Context(), claim))
		require.Equal(t, []map[string]string{{"trashTime": "2h"}}, fx.driver.modified)
		require.Contains(t, <-fx.events.Events, "VolumeModifySuccessful")
		require.EqualValues(t, 1, fx.Counts.Modified.Load())
		fx.requireModified(t, "new")
	}
}

func TestModifyWaitsForMissingClass(t *testing.T) {
	claim := newClaim(withClassChange("old", "new"))
	fx := newFixture(claim, newTestPV(claim, newStorageClass(nil), corev1.VolumeBound), newAttributesClass("old", "1h"))

	require.ErrorContains(t, fx.syncClaim(t.Context(), claim), "get VolumeAttributesClass new")
	require.Equal(t, &corev1.ModifyVolumeStatus{TargetVolumeAttributesClassName: "new", Status: corev1.PersistentVolumeClaimModifyVolumePending},
		fx.claim(t).Status.ModifyVolumeStatus)
	require.Empty(t, fx.driver.modified)

	// The class is created, and the next attempt finds it.
	_, err := fx.api.StorageV1().VolumeAttributesClasses().Create(t.Context(), newAttributesClass("new", "2h"), metav1.CreateOptions{})
	require.NoError(t, err)
	require.NoError(t, fx.syncClaim(t.Context(), fx.claim(t)))
	fx.requireModified(t, "new")
}

func TestModifyMarksInfeasible(t *testing.T) {
	foreign := newAttributesClass("foreign", "2h")
	foreign.DriverName = "other"

	for _, to := range []string{"new", "foreign"} {
		claim := newClaim(withClassChange("old", to))
		fx := newFixture(claim, newTestPV(claim, newStorageClass(nil), corev1.VolumeBound), newAttributesClass("old", "1h"), newAttributesClass("new", "x"), foreign)
		fx.driver.fail = errBadParameter

		err := fx.syncClaim(t.Context(), claim)
		require.Error(t, err)
		require.Equal(t, reasonModify, toEventErrors(err, "")[0].reason)
		require.NotContains(t, errorMessage(toEventErrors(err, "")[0].err), "rpc error", "the message is meant for users")

		current := fx.claim(t)
		require.Equal(t, corev1.PersistentVolumeClaimModifyVolumeInfeasible, current.Status.ModifyVolumeStatus.Status)
		require.Equal(t, "old", currentAttributesClass(current))
		require.True(t, slices.ContainsFunc(current.Status.Conditions, func(c corev1.PersistentVolumeClaimCondition) bool {
			return c.Type == corev1.PersistentVolumeClaimVolumeModifyVolumeError &&
				strings.Contains(c.Message, map[string]string{"new": "copies in 1..9", "foreign": "belongs to driver other"}[to])
		}))

		// The user reverts to the current class. Nothing was changed, so the driver is not called.
		calls := len(fx.driver.modified)
		current.Spec.VolumeAttributesClassName = current.Status.CurrentVolumeAttributesClassName
		require.True(t, claimNeedsSync(current))
		require.NoError(t, fx.syncClaim(t.Context(), current))
		require.Len(t, fx.driver.modified, calls)
		require.Nil(t, fx.claim(t).Status.ModifyVolumeStatus)
		require.Empty(t, fx.claim(t).Status.Conditions)
	}
}

// The outcome of an unanswered call is unknown, so it is retried before the next class is applied: that class may not
// set the parameters that the first one changed.
func TestModifyCompletesInterruptedAttempt(t *testing.T) {
	claim := newClaim(withClassChange("", "first"))
	fx := newFixture(claim, newTestPV(claim, newStorageClass(nil), corev1.VolumeBound), newAttributesClass("first", "1h"), newAttributesClass("second", "2h"))
	fx.driver.fail = status.Error(codes.Unavailable, "MooseFS does not answer")

	require.Error(t, fx.syncClaim(t.Context(), claim))

	claim = fx.claim(t)
	require.Equal(t, corev1.PersistentVolumeClaimModifyVolumeInProgress, claim.Status.ModifyVolumeStatus.Status)

	fx.driver.fail, fx.driver.modified = nil, nil
	second := "second"
	claim.Spec.VolumeAttributesClassName = &second
	_, err := fx.api.CoreV1().PersistentVolumeClaims("shop").Update(t.Context(), claim, metav1.UpdateOptions{})
	require.NoError(t, err)
	require.NoError(t, fx.syncClaim(t.Context(), claim))
	require.Equal(t, []map[string]string{{"trashTime": "1h"}, {"trashTime": "2h"}}, fx.driver.modified)
	fx.requireModified(t, "second")

	// A class that no longer exists is skipped.
	claim = newClaim(func(c *corev1.PersistentVolumeClaim) {
		withClassChange("first", "second")(c)
		setModifyAttempt(c, "gone", corev1.PersistentVolumeClaimModifyVolumeInProgress)
	})
	fx = newFixture(claim, newTestPV(claim, newStorageClass(nil), corev1.VolumeBound), newAttributesClass("second", "2h"))
	require.NoError(t, fx.syncClaim(t.Context(), claim))
	fx.requireModified(t, "second")
}

// A class cannot be removed from a claim that has one, so an empty class requests nothing.
func TestModifyIgnoresEmptyClass(t *testing.T) {
	require.False(t, claimNeedsSync(newClaim(withClassChange("", ""))))
	require.False(t, claimNeedsSync(newClaim(withClassChange("old", ""))))

	unbound := newClaim(withClassChange("", "new"))
	unbound.Status.Phase = corev1.ClaimLost
	require.False(t, claimNeedsSync(unbound))

	// The exception is an attempt in the status that is no longer requested.
	claim := newClaim(func(c *corev1.PersistentVolumeClaim) {
		withClassChange("", "")(c)
		setModifyAttempt(c, "new", corev1.PersistentVolumeClaimModifyVolumePending)
	})
	fx := newFixture(claim, newTestPV(claim, newStorageClass(nil), corev1.VolumeBound))
	require.NoError(t, fx.syncClaim(t.Context(), claim))
	require.Empty(t, fx.driver.modified)
	fx.requireModified(t, "")
}

func TestModifyLeavesForeignPVUnchanged(t *testing.T) {
	claim := newClaim(withClassChange("old", "new"))
	pv := newTestPV(claim, newStorageClass(nil), corev1.VolumeBound)
	pv.Spec.ClaimRef.UID = "u9"

	fx := newFixture(claim, pv, newAttributesClass("new", "2h"))
	require.ErrorContains(t, fx.syncClaim(t.Context(), claim), "is not bound to this claim")

	pv.Spec.ClaimRef.UID, pv.Spec.CSI.Driver = claim.UID, "other"
	fx = newFixture(claim, pv, newAttributesClass("new", "2h"))
	require.NoError(t, fx.syncClaim(t.Context(), claim))
	require.Empty(t, fx.driver.modified)
	require.Nil(t, fx.claim(t).Status.ModifyVolumeStatus)
}

// A failed expansion does not block a class change, and vice versa.
func TestExpandAndModifyFailIndependently(t *testing.T) {
	claim := newClaim(func(c *corev1.PersistentVolumeClaim) { withClassChange("old", "new")(c); withExpansion(c) })
	fx := newFixture(claim, newTestPV(claim, newStorageClass(nil), corev1.VolumeBound), newAttributesClass("new", "2h"))
	fx.driver.fail = errBadParameter

	failed := toEventErrors(fx.syncClaim(t.Context(), claim), "")
	require.Len(t, failed, 2)
	require.Equal(t, reasonExpand, failed[0].reason)
	require.Equal(t, reasonModify, failed[1].reason)
}
