"""What released versions stored, answered and offered, and whether this build still does."""
