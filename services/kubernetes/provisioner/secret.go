package provisioner

import (
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
)

// Parameters of a StorageClass that name the secret which kubelet reads for a volume's mount
// (external-provisioner's names).
const (
	parameterSecret          = "csi.storage.k8s.io/node-stage-secret-name"
	parameterSecretNamespace = "csi.storage.k8s.io/node-stage-secret-namespace"
)

// stageSecretRef is where the secret of a claim's volume is; nil: it has none.
func stageSecretRef(claim *corev1.PersistentVolumeClaim, class *storagev1.StorageClass) (*corev1.SecretReference, error) {
	for key := range class.Parameters {
		if strings.HasPrefix(key, "csi.storage.k8s.io/") && key != parameterFSType && key != parameterSecret && key != parameterSecretNamespace {
			return nil, fmt.Errorf("StorageClass %s: parameters.%s: is not used here: the ones that begin so are %s, %s and %s",
				class.Name, key, parameterFSType, parameterSecret, parameterSecretNamespace)
		}
	}

	name, namespace := class.Parameters[parameterSecret], class.Parameters[parameterSecretNamespace]
	if name == "" && namespace == "" {
		return nil, nil
	}

	// A namespace that its users could choose by the claim's name would let them at others' secrets.
	out := &corev1.SecretReference{
		Name:      strings.NewReplacer("${pv.name}", pvName(claim), "${pvc.namespace}", claim.Namespace, "${pvc.name}", claim.Name).Replace(name),
		Namespace: strings.NewReplacer("${pv.name}", pvName(claim), "${pvc.namespace}", claim.Namespace).Replace(namespace),
	}

	for key, value := range map[string]string{parameterSecret: out.Name, parameterSecretNamespace: out.Namespace} {
		if value == "" || strings.Contains(value, "$") {
			return nil, fmt.Errorf("StorageClass %s: parameters.%s: %q is not a name: write both parameters, with ${pvc.namespace}, ${pv.name} or, in the secret's name, ${pvc.name}",
				class.Name, key, value)
		}
	}

	return out, nil
}
