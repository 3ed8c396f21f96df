# shellcheck shell=bash
# The customers.
exec python3 -u visitors.py
