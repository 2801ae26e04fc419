"""Tests the web console in Chromium."""
