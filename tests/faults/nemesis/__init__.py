"""The fault injector. README.md describes its faults and checks."""
