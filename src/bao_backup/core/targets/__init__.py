"""Decides which copies each target should have."""
