# Enables TLS and authentication for ../gyre.yaml. See docs/operating/kubernetes.md for how to create the required secret.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: { kind: StatefulSet, name: gyre }
    path: patch.yaml
