# shellcheck shell=bash
# nginx is the load balancer until the gateway replaces it.
set -eu
cat >nginx.conf <<'END'
daemon off;
user daemon;
pid nginx.pid;
events {}
http {
    access_log off;
    client_body_temp_path body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi;
    scgi_temp_path scgi;
    upstream web {
        server web-1.example:3000;
        server web-2.example:3000;
    }
    server {
        listen 443 ssl;
        ssl_certificate tickets.crt;
        ssl_certificate_key tickets.key;
        location / {
            proxy_pass http://web;
            proxy_set_header Host $host;
            proxy_set_header X-Forwarded-Proto https;
        }
    }
}
END
exec nginx -e stderr -p "$PWD" -c nginx.conf
