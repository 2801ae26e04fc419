"""Tests the command line in a pseudo-terminal."""
