# A node's configuration:  gyre serve --config /etc/gyre/gyre.yaml   (add --check to validate and exit)
#
# The names are those of the flags. A flag wins over the environment (GYRE_NAME, GYRE_DATA, …), the environment
# over this file. What is commented out shows its default; a name without a value is off, or none.

# --- The node

# What people call this node; unique in the cluster. Who the node *is* lives in the data directory, so that name and
# address may change.
name: n1

# One directory per node, on a disk that honours fsync. Never copy it to start a second node.
data: /var/lib/gyre

# Where peers and clients reach this node. As it is, only this machine does. On a server it is an address such as 10.0.0.1:7400.
listen: 127.0.0.1:7400

# The address that others use, where it is not the one above: behind NAT, or when listening on 0.0.0.0.
# advertise: 10.0.0.1:7400

# The region of this cluster, for example eu. Seeds are nodes of the own region; "gyre region add" links regions.
# region:

# The address that other regions use, where it is not the one above.
# advertise-region:

# Set to off on all nodes of a copy of a region. The copy then never links again.
# region-links: on

# The most bytes of changed names that are kept for other regions and for "gyre watch".
# change-log: 256MiB

# Where Redis clients are served, for example 10.0.0.1:6379; a port alone is on the host of listen.
# resp:

# The address to which Sentinel clients are sent, where it is not the one above: behind NAT, or a name in the certificate.
# resp-advertise:

# Where HTTP is served: keys, metrics and the status page, for example 10.0.0.1:7401.
# http:

# Names besides localhost that HTTP clients on this machine use for the node; a list, or * for any.
# http-allowed-host:

# --- Security (docs/operating/security.md has the steps)

# Every connection is encrypted. The node's certificate, from gyre certs node n1.
tls-cert: /etc/gyre/certs/n1.pem

# Its key; nobody but the user gyre may read it.
tls-key: /etc/gyre/certs/n1-key.pem

# The authorities that certificates of nodes and users must come from, from gyre certs init.
tls-ca: /etc/gyre/certs/ca.pem

# require, prefer (connections without encryption are taken as well) or off.
# tls: require

# With on, everybody has to say who it is, from the first start on. The first user is added on the server, where root needs no login:
# sudo gyre user add ops --grant 'read,write,list,admin:*'
# With off, gyre auth decides, for the whole cluster.
auth: on

# The audit log: logins, refusals, and commands that change members, buckets or users.
# audit: /var/lib/gyre/audit.log

# Buckets whose reads and writes are in it as well; a list, with * at the end for all that begin so.
# audit-bucket:

# Whether the keys of these are in it.
# audit-keys: off

# The size in bytes above which the file becomes audit.log.1 and a new one begins.
# audit-bytes: 64MiB

# --- The cluster

# Some nodes of the cluster; this one may be among them. Use the same list on all nodes. They may be down when this node
# starts. A new cluster is founded when more than half of them run, or with 1 replica when the first one runs.
seed:
  - 10.0.0.1:7400
  - 10.0.0.2:7400
  - 10.0.0.3:7400

# With on, a new node owns nothing until gyre join or gyre replace says so. Afterwards the line has no effect, and may stay.
# hold: off

# Nodes with different cluster names refuse each other, so that a wrong seed cannot merge two clusters.
cluster: gyre

# Replicas of a key go to different zones first: a rack, a room, a power feed.
# zone:

# This node's share of the ring, relative to the others.
# weight: 1

# Slices of the ring; the same on all nodes, fixed when the cluster is created. 1024 serves about 30 nodes evenly, 4096 about 100.
# partitions: 1024

# N, the replicas of a key in a new cluster; the same on all nodes. Unless it is set, a node takes that of its cluster. gyre replicas changes it.
# replicas: 3

# R, the replicas that a read asks unless it says another number; should be the same on all nodes.
# reads: 2

# W, the replicas that must have a write on disk unless it says another number; should be the same on all nodes.
# writes: 2

# --- Disk and healing

# When a write counts as on disk. With always it is synced first; interval and none are faster, and a power cut may take
# what was acknowledged.
# durability: always

# How often each partition is compared with its other owners, or off.
# anti-entropy: 10m

# How long one pass takes that reads everything on the disk.
# scrub: 24h

# How fast repairs, transfers and hints go, 1% to 1000% of what is usual.
# pace: 100%

# The most bytes of hints that this node keeps for others.
# hints: 1GiB

# Bytes that clients may make this node keep: requests, and answers that they do not take. A quarter of what it may use unless it is set.
# memory: 1GiB

# Bytes for the store's caches. Half of `memory` unless it is set, and at least 128MiB if the node may use 1GiB or more.
# cache: 512MiB

# Threads that read, write and encrypt for Redis clients, 0 to 32. Unless it is set, a quarter of the processors, at most 4; with fewer than 8, none.
# io-threads: 2

# Whether healthy nodes take the place of owners that cannot be reached, on or off.
# sloppy: on

# Whether Redis clients may run Lua scripts, on or off.
# scripts: on

# Whether a write goes to the other owners during the own sync, on or off. For disks whose sync takes a millisecond or more.
# send-early: off

# How long after their time expired values are taken from the disk.
# expiry-delay: 2m

# How long this node may have been away from a cluster that went on without it, or off.
# away-max: 30d

# How long a dead node must be down before this one takes its place, if it has its name and an empty disk, or off.
# replace-after: 10m

# --- What it tells

# How much goes to the log: trace, debug, info, notice, warning, error or critical.
# log-level: info

# Requests that take this long get a line in the log, or off.
# slow: 500ms

# The file for the spans of traced requests.
# trace-file:

# The bytes at which that file is renamed and a new one begins.
# trace-file-max: 64MiB
