apiVersion: v2
name: fenceline
description: Fencing tokens for Kubernetes, from the Lease to the resource that rejects stale writes
type: application
version: 0.3.0
appVersion: 0.3.0
kubeVersion: ">=1.33.0-0"
