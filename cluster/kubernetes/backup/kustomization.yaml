# Backs up the cluster of ../gyre.yaml to S3 every day. docs/operating/kubernetes.md shows how to create the secret.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [cronjob.yaml]
