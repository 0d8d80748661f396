apiVersion: batch/v1
kind: CronJob
metadata:
  name: gyre-backup
  labels: { app: gyre-backup }
spec:
  schedule: "0 3 * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # This also repeats a backup that is stored, but is not consistent or lacks the users (exit code 2).
      backoffLimit: 3
      # With exit code 4 the backup is stored, and only the deletion of old backups has failed.
      podFailurePolicy:
        rules:
          - action: FailJob
            onExitCodes: { containerName: backup, operator: In, values: [4] }
      # A backup that hangs must not keep the next one from starting. This is 23 hours.
      activeDeadlineSeconds: 82800
      template:
        metadata:
          # The label "app: gyre" would make this pod a target of the services and of the disruption budget.
          labels: { app: gyre-backup }
        spec:
          restartPolicy: Never
          enableServiceLinks: false
          automountServiceAccountToken: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: backup
              image: gyre:0.27.0
              command: [/usr/bin/gyre, backup, $(BACKUP_DESTINATION), --keep-daily, "14", --max-age, 26h]
              # The secret has BACKUP_DESTINATION and the AWS_ variables. For a cluster with TLS and authentication, it
              # also has GYRE_TLS_CA, GYRE_USER and GYRE_SECRET. That user needs admin:*, or the command --no-users.
              envFrom:
                - secretRef: { name: gyre-backup }
              env:
                - name: NAMESPACE
                  valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
                - name: GYRE_NODES
                  value: "gyre-0.gyre-nodes.$(NAMESPACE).svc:7400,gyre-1.gyre-nodes.$(NAMESPACE).svc:7400,gyre-2.gyre-nodes.$(NAMESPACE).svc:7400"
                - { name: TMPDIR, value: /tmp }
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              resources:
                requests: { cpu: 250m, memory: 512Mi }
                limits: { memory: 2Gi }
              volumeMounts:
                - { name: certs, mountPath: /certs, readOnly: true }
                - { name: tmp, mountPath: /tmp }
          volumes:
            # Only the CA certificate is mounted, not the keys of the nodes. A cluster without TLS has no such secret.
            - name: certs
              secret:
                secretName: gyre-certs
                optional: true
                defaultMode: 288
                items: [{ key: ca.pem, path: ca.pem }]
            - { name: tmp, emptyDir: {} }
