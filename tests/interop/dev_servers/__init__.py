"""Tests development servers and databases as kept processes."""
