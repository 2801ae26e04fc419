"""The Python tests. README.md describes the layout."""
