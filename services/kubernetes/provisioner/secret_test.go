package provisioner

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

func TestStageSecretRef(t *testing.T) {
	for name, c := range map[string]struct {
		parameters map[string]string
		want       *corev1.SecretReference
		err        string
	}{
		"none":                    {map[string]string{parameterFSType: "x"}, nil, ""},
		"per claim":               {map[string]string{parameterSecret: "${pvc.name}-key", parameterSecretNamespace: "${pvc.namespace}"}, &corev1.SecretReference{Name: "db-key", Namespace: "shop"}, ""},
		"fixed":                   {map[string]string{parameterSecret: "moosefs", parameterSecretNamespace: "storage"}, &corev1.SecretReference{Name: "moosefs", Namespace: "storage"}, ""},
		"missing namespace":       {map[string]string{parameterSecret: "moosefs"}, nil, "node-stage-secret-namespace: \"\" is not a valid name"},
		"claim name as namespace": {map[string]string{parameterSecret: "a", parameterSecretNamespace: "${pvc.name}"}, nil, "${pvc.name}\" is not a valid name"},
		"unsupported secret":      {map[string]string{"csi.storage.k8s.io/provisioner-secret-name": "a"}, nil, "provisioner-secret-name is not supported"},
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

	// The persistent volume refers to the secret.
	class, claim := newStorageClass(nil), newClaim(nil)
	class.Parameters = map[string]string{parameterSecret: "moosefs", parameterSecretNamespace: "${pvc.namespace}"}
	fx := newFixture(claim, class)

	require.NoError(t, fx.syncClaim(t.Context(), claim))
	require.Equal(t, &corev1.SecretReference{Name: "moosefs", Namespace: "shop"}, fx.volumes(t)[0].Spec.CSI.NodeStageSecretRef)
}
