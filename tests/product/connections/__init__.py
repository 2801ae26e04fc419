"""Tests of TCP connections: their lifetime, their rules, and writes whose outcome is unknown."""
