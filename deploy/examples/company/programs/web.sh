# shellcheck shell=bash
# The web application: Gitea, of which the company uses the issue tracker. Its data is in PostgreSQL, and its sessions are in Redis.
# The file runs on machines and in Pods. DB, CACHE and TITLE replace the defaults.
set -eu
export HOME=$PWD USER=daemon GITEA_WORK_DIR=$PWD
redis="redis://:example@${CACHE:-cache-1.example}:6379"
cat >app.ini <<END
APP_NAME = ${TITLE:-Tickets}
[server]
ROOT_URL = https://tickets.example/
HTTP_PORT = 3000
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = postgres
HOST = ${DB:-db-1.example}:5432
NAME = postgres
USER = postgres
PASSWD = example
[session]
PROVIDER = redis
PROVIDER_CONFIG = $redis/0
[cache]
ADAPTER = redis
HOST = $redis/1
[queue]
TYPE = redis
CONN_STR = $redis/2
[indexer]
ISSUE_INDEXER_TYPE = db
[security]
INSTALL_LOCK = true
SECRET_KEY = example
[cron.update_checker]
ENABLED = false
[log]
LEVEL = Warn
END
# The repository of the tickets stays empty, so the instances need no shared files.
[ "$(hostname -s)" = web-1 ] || git init --quiet --bare data/gitea-repositories/alice/support.git
if [ "$(hostname -s)" = web-1 ] && [ ! -e data ]; then
    gitea --config app.ini migrate
    gitea --config app.ini admin user create --username alice --password example1 --email alice@tickets.example --must-change-password=false
fi
exec gitea --config app.ini web
