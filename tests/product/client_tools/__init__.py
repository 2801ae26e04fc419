"""Tests calls from code to a client's functions, on three nodes with API keys."""
