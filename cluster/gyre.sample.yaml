# Configuration of a Gyre node. Start the node with:  gyre serve --config /etc/gyre/gyre.yaml
# Add --check to validate the configuration and exit.
#
# Each setting has the same name as its command-line flag. Flags override environment variables (GYRE_NAME, GYRE_DATA
# and so on), which override this file. Commented-out settings show their default or an example. A setting that is
# shown without a value is unset by default.

# --- Node

# Name of this node, unique in the cluster. The node's identity is stored in the data directory, so the name and
# address can change later.
name: n1

# Data directory. Each node needs its own, on a disk that honors fsync. Never copy it to start a second node.
data: /var/lib/gyre

# Address to listen on for other nodes and Gyre clients. The value below is reachable only from this machine. On a
# server, use an address such as 10.0.0.1:7400.
listen: 127.0.0.1:7400

# Address that other nodes and clients use to reach this node. Set it behind NAT or when listening on 0.0.0.0.
# advertise: 10.0.0.1:7400

# Region name of this cluster, such as eu. Seeds must be in the same region. Use "gyre region add" to link regions.
# region:

# Address that other regions use to reach this node, if it differs from the advertised address.
# advertise-region:

# To start a copy of a linked region, set this to off on all nodes of the copy. The copy can never be linked again.
# region-links: on

# Set this to on before an upgrade, so that you can roll back until you turn it off.
# hold-format: off

# Size limit for the change log, which other regions and "gyre watch" read.
# change-log: 256MiB

# Address to listen on for Redis clients, such as 10.0.0.1:6379. If you give only a port, the host of "listen" is
# used.
# resp:

# Address announced to Sentinel and cluster clients, if it differs from "resp". Set it behind NAT, or to announce a host
# name from the certificate.
# resp-advertise:

# Set this to "redirect" to accept Redis Cluster clients. Other Redis clients then cannot use the node.
# resp-cluster: off

# Address for the HTTP API, metrics and status page, such as 10.0.0.1:7401.
# http:

# List of names to accept besides localhost in the Host header of HTTP requests from this machine, or * for any name.
# http-allowed-host:

# --- Security (see docs/operating/security.md)

# A node that listens on an address other than loopback starts only if "auth" is set, and if it has a certificate or
# "tls" is off.

# Certificate of this node, created with "gyre certs node n1". With a certificate, all connections use TLS.
tls-cert: /etc/gyre/certs/n1.pem

# Private key for the certificate. Only the user "gyre" should be able to read it.
tls-key: /etc/gyre/certs/n1-key.pem

# Certificate authorities (CAs) that sign node and user certificates, created with "gyre certs init".
tls-ca: /etc/gyre/certs/ca.pem

# TLS mode: require, prefer (also accept unencrypted connections) or off.
# tls: require

# Minimum authentication mode for this node. With on, clients must authenticate from the first start. With off, the
# cluster-wide mode set by "gyre auth" applies. Add the first user on the server, where root needs no credentials:
#   sudo gyre user add ops --grant 'read,write,list,admin:*'
auth: on

# Audit log file. It records logins, denied requests, and commands that change members, buckets or users.
# audit: /var/lib/gyre/audit.log

# List of buckets whose reads and writes are also audited. A trailing * matches a prefix.
# audit-bucket:

# Whether to record the keys of audited reads and writes.
# audit-keys: off

# Size at which the audit log is rotated to audit.log.1.
# audit-bytes: 64MiB

# --- Cluster

# Nodes to contact in order to join the cluster. Use the same list on all nodes. It can include this node, and the
# seeds do not have to be running when this node starts. A new cluster forms when more than half of the seeds are
# running or, with 1 replica, when the first seed is running.
seed:
  - 10.0.0.1:7400
  - 10.0.0.2:7400
  - 10.0.0.3:7400

# With on, a new node owns no data until you run "gyre join" or "gyre replace". After that, the setting has no effect
# and can stay in the file.
# hold: off

# Cluster name. Nodes with different cluster names reject each other, so a wrong seed cannot merge two clusters.
cluster: gyre

# Failure domain, such as a rack, room or power feed. Replicas of a key are placed in different zones where possible.
# zone:

# This node's share of the ring, relative to other nodes.
# weight: 1

# Number of ring partitions. It must be the same on all nodes and cannot be changed later. 1024 partitions spread
# evenly over up to about 30 nodes, and 4096 over about 100.
# partitions: 1024

# Number of replicas of each key (N) in a new cluster. It must be the same on all nodes. If it is not set, a joining
# node uses the value of its cluster. Use "gyre replicas" to change it later.
# replicas: 3

# Default read quorum (R), the number of replicas that a read waits for. Use the same value on all nodes. This setting
# can also be written as "r".
# reads: 2

# Default write quorum (W), the number of replicas that must have a write on disk before it is acknowledged. Use the
# same value on all nodes. This setting can also be written as "w".
# writes: 2

# With on, the Redis databases are strict: commands are linearizable, and a key is unavailable without a majority of
# its replicas. With off, they stay writable during a network partition, and a lock can have two holders. A new cluster
# stores the value, and after that only "gyre strict-redis" changes it.
# strict-redis: on

# --- Storage, repair and resources

# When to fsync writes. With always, each write is synced before it is acknowledged. The values interval and none are
# faster, but a power failure can lose acknowledged writes.
# durability: always

# How often each partition is compared with its other replicas, or off.
# anti-entropy: 10m

# Duration of one scrub, a background pass that checks all data for corruption.
# scrub: 24h

# Speed of repairs, data transfers and hinted handoff, from 1% to 1000%.
# pace: 100%

# Size limit for hints (writes stored on behalf of unreachable nodes).
# hints: 1GiB

# Memory limit for client requests and replies. The default is a quarter of the memory of the machine or container.
# memory: 1GiB

# Memory limit for the storage caches. The default is half of "memory", but at least 128MiB if the machine or
# container has 1GiB or more.
# cache: 512MiB

# Number of threads for network I/O and TLS of Redis clients, from 0 to 32. The default is a quarter of the CPU cores,
# up to 4. With fewer than 8 cores, the default is 0, or 1 with TLS.
# io-threads: 2

# Whether to use sloppy quorums, in which fallback nodes stand in for unreachable replicas.
# sloppy: on

# Whether Redis clients may run Lua scripts.
# scripts: on

# Whether the node repairs a damaged store by itself. It keeps what it replaces in DATA/damaged-N.
# auto-repair: on

# How long expired values stay on disk before they are removed.
# expiry-delay: 2m

# Longest absence from a running cluster after which this node may still rejoin with its data, or off for no limit.
# away-max: 30d

# If this node is waiting to join while another one is down, it replaces that node once that node has been down for
# this long. Use off to disable.
# replace-after: 10m

# --- Logging and tracing

# Log level: trace, debug, info, notice, warning, error or critical.
# log-level: info

# Log requests that take at least this long. Use off to disable.
# slow: 500ms

# File for the spans of traced requests.
# trace-file:

# Size at which the trace file is rotated.
# trace-file-max: 64MiB
