# Encryption and users for the nodes of ../gyre.yaml. docs/operating/kubernetes.md says how to make the secret that it needs.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: { kind: StatefulSet, name: gyre }
    path: patch.yaml
