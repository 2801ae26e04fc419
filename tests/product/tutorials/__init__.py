"""Runs the tutorials and the production checklist as they are written."""
