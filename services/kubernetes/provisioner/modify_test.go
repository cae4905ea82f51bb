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

	"antler/services/kubernetes"
)

func newAttributesClass(name, trashTime string) *storagev1.VolumeAttributesClass {
	return &storagev1.VolumeAttributesClass{
		ObjectMeta: metav1.ObjectMeta{Name: name}, DriverName: kubernetes.DriverName, Parameters: map[string]string{"trashTime": trashTime},
	}
}

// withClassChange is a bound claim that has one VolumeAttributesClass and asks for
// another; either may be none.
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

// setModifyAttempt is a claim whose status tells of an attempt.
func setModifyAttempt(c *corev1.PersistentVolumeClaim, target string, state corev1.PersistentVolumeClaimModifyVolumeStatus) {
	c.Status.ModifyVolumeStatus = &corev1.ModifyVolumeStatus{TargetVolumeAttributesClassName: target, Status: state}
	c.Status.Conditions = []corev1.PersistentVolumeClaimCondition{
		{Type: corev1.PersistentVolumeClaimVolumeModifyingVolume}, {Type: corev1.PersistentVolumeClaimVolumeModifyVolumeError}, {Type: "Others"},
	}
}

// requireModified looks whether all that tells of a claim's class names this one,
// and nothing of an attempt is left.
func (b *fixture) requireModified(t *testing.T, want string) {
	t.Helper()

	current := b.claim(t)
	require.Equal(t, want, currentAttributesClass(current))
	require.Equal(t, want, deref(b.volumes(t)[0].Spec.VolumeAttributesClassName))
	require.Nil(t, current.Status.ModifyVolumeStatus)

	for _, c := range current.Status.Conditions {
		require.EqualValues(t, "Others", c.Type)
	}

	require.False(t, claimNeedsSync(current))
}

func TestAttributesClassOfABoundClaim(t *testing.T) {
	for _, from := range []string{"", "old"} {
		claim := newClaim(withClassChange(from, "new"))
		b := newFixture(claim, newTestPV(claim, newStorageClass(nil), corev1.VolumeBound), newAttributesClass("old", "1h"), newAttributesClass("new", "2h"))

		require.True(t, claimNeedsSync(claim))
		require.NoError(t, b.syncClaim(t.Context(), claim))
		require.Equal(t, []map[string]string{{"trashTime": "2h"}}, b.driver.modified)
		require.Contains(t, <-b.events.Events, "VolumeModifySuccessful")
		require.EqualValues(t, 1, b.Counts.Modified.Load())
		b.requireModified(t, "new")
	}
}

func TestAttributesClassThatIsNotThere(t *testing.T) {
	claim := newClaim(withClassChange("old", "new"))
	b := newFixture(claim, newTestPV(claim, newStorageClass(nil), corev1.VolumeBound), newAttributesClass("old", "1h"))

	require.ErrorContains(t, b.syncClaim(t.Context(), claim), "get VolumeAttributesClass new")
	require.Equal(t, &corev1.ModifyVolumeStatus{TargetVolumeAttributesClassName: "new", Status: corev1.PersistentVolumeClaimModifyVolumePending},
		b.claim(t).Status.ModifyVolumeStatus)
	require.Empty(t, b.driver.modified)

	// It comes, and the next attempt finds it.
	_, err := b.api.StorageV1().VolumeAttributesClasses().Create(t.Context(), newAttributesClass("new", "2h"), metav1.CreateOptions{})
	require.NoError(t, err)
	require.NoError(t, b.syncClaim(t.Context(), b.claim(t)))
	b.requireModified(t, "new")
}

func TestModificationThatCannotBe(t *testing.T) {
	foreign := newAttributesClass("foreign", "2h")
	foreign.DriverName = "other"

	for _, to := range []string{"new", "foreign"} {
		claim := newClaim(withClassChange("old", to))
		b := newFixture(claim, newTestPV(claim, newStorageClass(nil), corev1.VolumeBound), newAttributesClass("old", "1h"), newAttributesClass("new", "x"), foreign)
		b.driver.fail = errBadParameter

		err := b.syncClaim(t.Context(), claim)
		require.Error(t, err)
		require.Equal(t, reasonModify, toEventErrors(err, "")[0].reason)
		require.NotContains(t, errorMessage(toEventErrors(err, "")[0].err), "rpc error", "it is for people")

		current := b.claim(t)
		require.Equal(t, corev1.PersistentVolumeClaimModifyVolumeInfeasible, current.Status.ModifyVolumeStatus.Status)
		require.Equal(t, "old", currentAttributesClass(current))
		require.True(t, slices.ContainsFunc(current.Status.Conditions, func(c corev1.PersistentVolumeClaimCondition) bool {
			return c.Type == corev1.PersistentVolumeClaimVolumeModifyVolumeError &&
				strings.Contains(c.Message, map[string]string{"new": "copies in 1..9", "foreign": "is of driver other"}[to])
		}))

		// Whoever asked for it asks for what there is again: nothing was changed.
		calls := len(b.driver.modified)
		current.Spec.VolumeAttributesClassName = current.Status.CurrentVolumeAttributesClassName
		require.True(t, claimNeedsSync(current))
		require.NoError(t, b.syncClaim(t.Context(), current))
		require.Len(t, b.driver.modified, calls)
		require.Nil(t, b.claim(t).Status.ModifyVolumeStatus)
		require.Empty(t, b.claim(t).Status.Conditions)
	}
}

// Whether a call that was not answered has done something nobody knows, so it is
// made again before another class has its turn: it may say nothing of what the
// first one has changed.
func TestInterruptedModificationIsCarriedOut(t *testing.T) {
	claim := newClaim(withClassChange("", "first"))
	b := newFixture(claim, newTestPV(claim, newStorageClass(nil), corev1.VolumeBound), newAttributesClass("first", "1h"), newAttributesClass("second", "2h"))
	b.driver.fail = status.Error(codes.Unavailable, "MooseFS does not answer")

	require.Error(t, b.syncClaim(t.Context(), claim))

	claim = b.claim(t)
	require.Equal(t, corev1.PersistentVolumeClaimModifyVolumeInProgress, claim.Status.ModifyVolumeStatus.Status)

	b.driver.fail, b.driver.modified = nil, nil
	second := "second"
	claim.Spec.VolumeAttributesClassName = &second
	_, err := b.api.CoreV1().PersistentVolumeClaims("shop").Update(t.Context(), claim, metav1.UpdateOptions{})
	require.NoError(t, err)
	require.NoError(t, b.syncClaim(t.Context(), claim))
	require.Equal(t, []map[string]string{{"trashTime": "1h"}, {"trashTime": "2h"}}, b.driver.modified)
	b.requireModified(t, "second")

	// Nobody can carry out a class that is gone.
	claim = newClaim(func(c *corev1.PersistentVolumeClaim) {
		withClassChange("first", "second")(c)
		setModifyAttempt(c, "gone", corev1.PersistentVolumeClaimModifyVolumeInProgress)
	})
	b = newFixture(claim, newTestPV(claim, newStorageClass(nil), corev1.VolumeBound), newAttributesClass("second", "2h"))
	require.NoError(t, b.syncClaim(t.Context(), claim))
	b.requireModified(t, "second")
}

// A class can't be taken away from a claim that has one, so none asks for nothing.
func TestNoAttributesClassIsNothingToDo(t *testing.T) {
	require.False(t, claimNeedsSync(newClaim(withClassChange("", ""))))
	require.False(t, claimNeedsSync(newClaim(withClassChange("old", ""))))

	unbound := newClaim(withClassChange("", "new"))
	unbound.Status.Phase = corev1.ClaimLost
	require.False(t, claimNeedsSync(unbound))

	// Unless an attempt was begun that nobody asks for any more.
	claim := newClaim(func(c *corev1.PersistentVolumeClaim) {
		withClassChange("", "")(c)
		setModifyAttempt(c, "new", corev1.PersistentVolumeClaimModifyVolumePending)
	})
	b := newFixture(claim, newTestPV(claim, newStorageClass(nil), corev1.VolumeBound))
	require.NoError(t, b.syncClaim(t.Context(), claim))
	require.Empty(t, b.driver.modified)
	b.requireModified(t, "")
}

func TestModificationOfSomebodyElsesVolume(t *testing.T) {
	claim := newClaim(withClassChange("old", "new"))
	pv := newTestPV(claim, newStorageClass(nil), corev1.VolumeBound)
	pv.Spec.ClaimRef.UID = "u9"

	b := newFixture(claim, pv, newAttributesClass("new", "2h"))
	require.ErrorContains(t, b.syncClaim(t.Context(), claim), "is not bound to this claim")

	pv.Spec.ClaimRef.UID, pv.Spec.CSI.Driver = claim.UID, "other"
	b = newFixture(claim, pv, newAttributesClass("new", "2h"))
	require.NoError(t, b.syncClaim(t.Context(), claim))
	require.Empty(t, b.driver.modified)
	require.Nil(t, b.claim(t).Status.ModifyVolumeStatus)
}

// An expansion that can't be had doesn't keep a class waiting, and the reverse.
func TestChangesDoNotWaitForEachOther(t *testing.T) {
	claim := newClaim(func(c *corev1.PersistentVolumeClaim) { withClassChange("old", "new")(c); withExpansion(c) })
	b := newFixture(claim, newTestPV(claim, newStorageClass(nil), corev1.VolumeBound), newAttributesClass("new", "2h"))
	b.driver.fail = errBadParameter

	failed := toEventErrors(b.syncClaim(t.Context(), claim), "")
	require.Len(t, failed, 2)
	require.Equal(t, reasonExpand, failed[0].reason)
	require.Equal(t, reasonModify, failed[1].reason)
}
