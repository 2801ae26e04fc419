"""Tests the model protocols. README.md describes the checks."""
