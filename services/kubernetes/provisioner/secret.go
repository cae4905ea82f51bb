package provisioner

import (
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
)

// StorageClass parameters that name the secret that kubelet reads to stage a volume. The names are those of
// external-provisioner.
const (
	parameterSecret          = "csi.storage.k8s.io/node-stage-secret-name"
	parameterSecretNamespace = "csi.storage.k8s.io/node-stage-secret-namespace"
)

// stageSecretRef returns the node-stage secret of a claim's volume, or nil if it has none.
func stageSecretRef(claim *corev1.PersistentVolumeClaim, class *storagev1.StorageClass) (*corev1.SecretReference, error) {
	for key := range class.Parameters {
		if strings.HasPrefix(key, "csi.storage.k8s.io/") && key != parameterFSType && key != parameterSecret && key != parameterSecretNamespace {
			return nil, fmt.Errorf("StorageClass %s: parameters.%s is not supported: the supported parameters with this prefix are %s, %s and %s",
				class.Name, key, parameterFSType, parameterSecret, parameterSecretNamespace)
		}
	}

	name, namespace := class.Parameters[parameterSecret], class.Parameters[parameterSecretNamespace]
	if name == "" && namespace == "" {
		return nil, nil
	}

	// The namespace must not depend on the claim's name. Users choose that name, and could read secrets of other
	// namespaces with it.
	out := &corev1.SecretReference{
		Name:      strings.NewReplacer("${pv.name}", pvName(claim), "${pvc.namespace}", claim.Namespace, "${pvc.name}", claim.Name).Replace(name),
		Namespace: strings.NewReplacer("${pv.name}", pvName(claim), "${pvc.namespace}", claim.Namespace).Replace(namespace),
	}

	for key, value := range map[string]string{parameterSecret: out.Name, parameterSecretNamespace: out.Namespace} {
		if value == "" || strings.Contains(value, "$") {
			return nil, fmt.Errorf("StorageClass %s: parameters.%s: %q is not a valid name: set both parameters; they may use ${pvc.namespace} and ${pv.name}, and the secret name may also use ${pvc.name}",
				class.Name, key, value)
		}
	}

	return out, nil
}
