# These variables are appended to the list, because $(GYRE_NAME) can only be used after it has been defined.
- { op: add, path: /spec/template/spec/containers/0/env/-, value: { name: GYRE_TLS_CERT, value: "/certs/$(GYRE_NAME).pem" } }
- { op: add, path: /spec/template/spec/containers/0/env/-, value: { name: GYRE_TLS_KEY, value: "/certs/$(GYRE_NAME)-key.pem" } }
- { op: add, path: /spec/template/spec/containers/0/env/-, value: { name: GYRE_TLS_CA, value: /certs/ca.pem } }
- { op: add, path: /spec/template/spec/containers/0/env/-, value: { name: GYRE_AUTH, value: "on" } }
# Commands run with kubectl exec use the node's admin socket, which requires no authentication.
- { op: add, path: /spec/template/spec/containers/0/env/-, value: { name: GYRE_NODES, value: /data/admin.sock } }

# The kubelet does not verify certificates, and the probe endpoints require no authentication.
- { op: add, path: /spec/template/spec/containers/0/startupProbe/httpGet/scheme, value: HTTPS }
- { op: add, path: /spec/template/spec/containers/0/livenessProbe/httpGet/scheme, value: HTTPS }
- { op: add, path: /spec/template/spec/containers/0/readinessProbe/httpGet/scheme, value: HTTPS }

# Disable annotation-based Prometheus scraping, because such a scrape job has no credentials.
- { op: add, path: /spec/template/metadata/annotations/prometheus.io~1scrape, value: "false" }

# Mount the whole secret without subPath, so that renewed certificates reach the pod. 288 is mode 0440 in decimal.
- { op: add, path: /spec/template/spec/containers/0/volumeMounts/-, value: { name: certs, mountPath: /certs, readOnly: true } }
- { op: add, path: /spec/template/spec/volumes/-, value: { name: certs, secret: { secretName: gyre-certs, defaultMode: 288 } } }
