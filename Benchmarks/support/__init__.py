"""What the workloads share: servers, load, measurements and reports."""
