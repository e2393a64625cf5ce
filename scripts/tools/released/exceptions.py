"""The exceptions to an exact comparison with a release, and the releases to which each applies.

An exception could hide a regression in a release that does not need it. Every range therefore has an end, and a new release
starts without any exceptions.
"""

from dataclasses import dataclass

from released.versions import Version


@dataclass
class Releases:
    """A range of releases, including both ends."""

    first: Version
    last: Version

    def __contains__(self, release: Version) -> bool:
        return self.first <= release <= self.last


# Recorded responses that corrections.py updates.
UNKNOWN_REVISION = Releases((0, 1), (0, 1))
REWORDED_VENDOR_ERRORS = Releases((0, 1), (0, 3))
SOURCE_LICENSES = Releases((0, 3), (0, 3))
EXPIRY_MESSAGES = Releases((0, 1), (0, 2))
SIGNING_ADVICE = Releases((0, 1), (0, 6))
LICENSE_NAMES = Releases((0, 7), (0, 7))
UNREPORTED_LEVELS = Releases((0, 4), (0, 7))
SKIPPED_DAYS = Releases((0, 3), (0, 4))
OLD_AGENTS = Releases((0, 4), (0, 4))
PEAK_DEMAND = Releases((0, 5), (0, 5))
ATTENTION_ITEMS = Releases((0, 4), (0, 6))
EARLY_DAYS = Releases((0, 4), (0, 6))
SILENCE_AS_LOSS = Releases((0, 7), (0, 7))
ACCOUNT_WORDING = Releases((0, 7), (0, 8))
UNTRUSTED_LICENSES = Releases((0, 4), (0, 8))
POOL_WARNINGS = Releases((0, 4), (0, 9))
PROVISIONAL_NOTE = Releases((0, 7), (0, 9))
UNNAMED_SILENCE = Releases((0, 4), (0, 7))
SILENT_POOL = Releases((0, 4), (0, 10))
EARLY_RENEWALS = Releases((0, 10), (0, 10))

# Parts of responses that are not compared.
WORDING = Releases((0, 1), (0, 6))
MISSING_DATA = Releases((0, 4), (0, 6))
ATTENTION_ORDER = Releases((0, 4), (0, 6))
APPENDED_COLUMNS = Releases((0, 4), (0, 11))
UNDATED_EXPIRIES = Releases((0, 4), (0, 10))

# Metrics.
RENEWED_LICENSE_METRIC = Releases((0, 3), (0, 3))
