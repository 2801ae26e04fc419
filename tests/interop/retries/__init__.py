"""Tests the retries of real client libraries against a host that loses responses."""
