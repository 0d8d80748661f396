# Runs ../gyre.yaml without TLS or a minimum authentication mode. Anyone who can reach a pod can then read and change all
# data, so restrict access with a NetworkPolicy. Use either this component or ../secure.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: { kind: StatefulSet, name: gyre }
    path: patch.yaml
