# For evaluation on one machine, not for production: the `setup` volume exposes the CA key and admin password to every node.
#
# `docker compose up` builds the images and starts the services; see docs/operate/containers.md. Requires Compose 1.29 or newer.

x-service: &service
  restart: unless-stopped
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  logging:
    driver: json-file
    options: { max-size: 10m, max-file: "3" }

# No node depends on another's health check, because after `down` and `up` none is ready until a majority is running.
x-node: &node
  <<: *service
  image: quartermaster:local
  pull_policy: never
  read_only: true
  stop_grace_period: 30s
  # For commands such as `docker compose exec n1 quartermaster status`.
  environment: &client
    QUARTERMASTER_ADDR: https://n1:8089,https://n2:8089,https://n3:8089
    QUARTERMASTER_CA: /setup/operator/ca.pem
    QUARTERMASTER_USER: admin
    QUARTERMASTER_PASSWORD_FILE: /setup/admin.password

services:
  n1:
    <<: *node
    build:
      context: .
      target: node
      args: &build { QM_PROFILE: "${QM_PROFILE:-quick}", QM_REVISION: "${QM_REVISION:-}" }
    command: serve --form /setup --node-name n1 --expect n1,n2,n3 --zone ${QM_ZONE:-UTC}
    volumes: ["n1:/data", "setup:/setup"]
    ports: ["127.0.0.1:${QM_N1_PORT:-8089}:8089"]
  n2:
    <<: *node
    command: serve --form /setup --node-name n2 --expect n1,n2,n3 --zone ${QM_ZONE:-UTC}
    volumes: ["n2:/data", "setup:/setup"]
    ports: ["127.0.0.1:${QM_N2_PORT:-8189}:8089"]
  n3:
    <<: *node
    command: serve --form /setup --node-name n3 --expect n1,n2,n3 --zone ${QM_ZONE:-UTC}
    volumes: ["n3:/data", "setup:/setup"]
    ports: ["127.0.0.1:${QM_N3_PORT:-8289}:8089"]

  prometheus:
    <<: *service
    image: quartermaster-prometheus:local
    pull_policy: never
    build: { context: ., dockerfile: packaging/prometheus.Dockerfile }
    read_only: true
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
      - --storage.tsdb.retention.time=35d
    volumes: ["prometheus:/prometheus"]
    ports: ["127.0.0.1:${QM_PROMETHEUS_PORT:-9090}:9090"]

  # Set QM_ALERTS to another file in prometheus/ to send notifications; see docs/operate/monitoring.md.
  alertmanager:
    <<: *service
    image: quartermaster-alertmanager:local
    pull_policy: never
    build: { context: ., dockerfile: packaging/alertmanager.Dockerfile }
    read_only: true
    command:
      - --config.file=/etc/alertmanager/${QM_ALERTS:-alertmanager.yml}
      - --storage.path=/alertmanager
      - --cluster.listen-address=
    volumes: ["alertmanager:/alertmanager"]
    ports: ["127.0.0.1:${QM_ALERTMANAGER_PORT:-9093}:9093"]

  grafana:
    <<: *service
    image: quartermaster-grafana:local
    pull_policy: never
    build: { context: ., dockerfile: packaging/grafana.Dockerfile }
    environment:
      # Anonymous read-only access. There is no account, and therefore no default password.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_SECURITY_DISABLE_INITIAL_ADMIN_CREATION: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/licenses.json
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      GF_ANALYTICS_CHECK_FOR_PLUGIN_UPDATES: "false"
      GF_NEWS_NEWS_FEED_ENABLED: "false"
      GF_PLUGINS_PREINSTALL_DISABLED: "true"
    volumes: ["grafana:/var/lib/grafana"]
    ports: ["127.0.0.1:${QM_GRAFANA_PORT:-3000}:3000"]

  # Generates sample data and load. Its log explains how to sign in.
  demo:
    <<: *service
    build: { context: ., target: demo, args: *build }
    # Without buildx, Compose would otherwise build both images at once, and compile everything twice.
    depends_on: [n1]
    image: quartermaster-demo:local
    pull_policy: never
    read_only: true
    stop_grace_period: 2s
    environment:
      <<: *client
      QM_CONSOLE: https://127.0.0.1:${QM_N1_PORT:-8089}/ui/
    volumes: ["demo:/data", "setup:/setup:ro"]

volumes:
  n1:
  n2:
  n3:
  setup:
  prometheus:
  alertmanager:
  grafana:
  demo:
