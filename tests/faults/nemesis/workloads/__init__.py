"""Each module has the clients for one feature, and a `check` function that finds anomalies in their history."""
