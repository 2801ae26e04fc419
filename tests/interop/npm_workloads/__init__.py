"""Tests real packages and package managers from npm's configured registry."""
