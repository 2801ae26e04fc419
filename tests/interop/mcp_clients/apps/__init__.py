"""Tests what a scripted model receives in Claude Code, Codex, Gemini CLI and opencode."""
