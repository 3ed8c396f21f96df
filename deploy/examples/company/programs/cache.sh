# shellcheck shell=bash
# Redis has the sessions, the cache and the task queue of the web application.
exec redis-server --requirepass example --save ''
