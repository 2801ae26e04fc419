"""Tests Python runs through the libraries, the REPL and the console."""
