"""Tests with third-party clients, servers and packages."""
