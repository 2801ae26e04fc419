"""Tests the reference servers as the manual configures them."""
