package provisioner

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

func TestSecretOfAClass(t *testing.T) {
	for name, c := range map[string]struct {
		parameters map[string]string
		want       *corev1.SecretReference
		err        string
	}{
		"none":            {map[string]string{parameterFSType: "x"}, nil, ""},
		"of the claim":    {map[string]string{parameterSecret: "${pvc.name}-key", parameterSecretNamespace: "${pvc.namespace}"}, &corev1.SecretReference{Name: "db-key", Namespace: "shop"}, ""},
		"the same":        {map[string]string{parameterSecret: "moosefs", parameterSecretNamespace: "storage"}, &corev1.SecretReference{Name: "moosefs", Namespace: "storage"}, ""},
		"half":            {map[string]string{parameterSecret: "moosefs"}, nil, "node-stage-secret-namespace: \"\" is not a name"},
		"by a claim's":    {map[string]string{parameterSecret: "a", parameterSecretNamespace: "${pvc.name}"}, nil, "${pvc.name}\" is not a name"},
		"of another kind": {map[string]string{"csi.storage.k8s.io/provisioner-secret-name": "a"}, nil, "provisioner-secret-name: is not used here"},
	} {
		class := newStorageClass(nil)
		class.Parameters = c.parameters

		got, err := stageSecretRef(newClaim(nil), class)
		require.Equal(t, c.want, got, name)

		if c.err != "" {
			require.ErrorContains(t, err, c.err, name)
		} else {
			require.NoError(t, err, name)
		}
	}

	// The persistent volume says where it is.
	class, claim := newStorageClass(nil), newClaim(nil)
	class.Parameters = map[string]string{parameterSecret: "moosefs", parameterSecretNamespace: "${pvc.namespace}"}
	b := newFixture(claim, class)

	require.NoError(t, b.syncClaim(t.Context(), claim))
	require.Equal(t, &corev1.SecretReference{Name: "moosefs", Namespace: "shop"}, b.volumes(t)[0].Spec.CSI.NodeStageSecretRef)
}
