"""Tests examples/chat in Chromium. If SCREENSHOTS names a directory, it receives a screenshot of each step."""
