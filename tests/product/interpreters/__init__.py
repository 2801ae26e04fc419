"""Tests of the protocols of Open WebUI and Dify, and of the parts of our own API that they need."""
