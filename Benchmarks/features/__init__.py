"""The table of the workload "features", and the code that runs its rows. The workload "limits" shares that code."""
