# Variables go to the end of the list: $(GYRE_NAME) is known only behind its own line.
- { op: add, path: /spec/template/spec/containers/0/env/-, value: { name: GYRE_TLS_CERT, value: "/certs/$(GYRE_NAME).pem" } }
- { op: add, path: /spec/template/spec/containers/0/env/-, value: { name: GYRE_TLS_KEY, value: "/certs/$(GYRE_NAME)-key.pem" } }
- { op: add, path: /spec/template/spec/containers/0/env/-, value: { name: GYRE_TLS_CA, value: /certs/ca.pem } }
- { op: add, path: /spec/template/spec/containers/0/env/-, value: { name: GYRE_AUTH, value: "on" } }
# For kubectl exec: over the node's own socket nobody needs a login.
- { op: add, path: /spec/template/spec/containers/0/env/-, value: { name: GYRE_NODES, value: /data/admin.sock } }

# The kubelet checks no certificate, and these paths need no user.
- { op: add, path: /spec/template/spec/containers/0/startupProbe/httpGet/scheme, value: HTTPS }
- { op: add, path: /spec/template/spec/containers/0/livenessProbe/httpGet/scheme, value: HTTPS }
- { op: add, path: /spec/template/spec/containers/0/readinessProbe/httpGet/scheme, value: HTTPS }

# A job that goes by annotations has no login.
- { op: add, path: /spec/template/metadata/annotations/prometheus.io~1scrape, value: "false" }

# The whole secret and no subPath, so that renewed files arrive. 288 is the mode 0440.
- { op: add, path: /spec/template/spec/containers/0/volumeMounts/-, value: { name: certs, mountPath: /certs, readOnly: true } }
- { op: add, path: /spec/template/spec/volumes/-, value: { name: certs, secret: { secretName: gyre-certs, defaultMode: 288 } } }
