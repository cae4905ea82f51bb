apiVersion: v2
name: antler
description: The CSIDriver, StorageClasses and RBAC for Antler volumes. Runs no pods.
type: application
version: 0.1.0
