"""The entry point of scripts/demo. It passes the sample data to scripts/py/demo.py, which must not import from here."""

from nodes import script
from sample import Sample

if __name__ == "__main__":
    script("demo").main(Sample)
