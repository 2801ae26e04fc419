"""Follows the manual with real third-party servers. Each test module is a suite."""
