- { op: add, path: /spec/template/spec/containers/0/env/-, value: { name: GYRE_TLS, value: "off" } }
# A stricter mode that "gyre auth" has set for the cluster still applies.
- { op: add, path: /spec/template/spec/containers/0/env/-, value: { name: GYRE_AUTH, value: "off" } }
