# Lets the user `prometheus` discover the proxies of all meshes and read all metrics and statistics, and nothing else.
# See docs/operate/monitoring.md.
type: AccessRole
name: prometheus
rules:
  - types: [Dataplane]
    access: [READ]
  - access: [VIEW_STATS]
---
type: AccessRoleBinding
name: prometheus
subjects:
  - {type: User, name: prometheus}
roles: [prometheus]
