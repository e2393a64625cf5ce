"""Records the data, responses and interfaces of each release, and checks that later builds stay compatible."""
