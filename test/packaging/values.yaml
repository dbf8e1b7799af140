# Values other than the chart's defaults, with text that needs quoting.
image: {repository: localhost/mgrepl, tag: latest, pullPolicy: Never, pullSecrets: [{name: pull}]}
database: "my: shop"
auth:
  password: se:c\r "e't
parameters:
  geqo_threshold: 1000000
  jit: off
  search_path: '"$user", public'
  shared_buffers: 16MB
  log_connections: "on"
resources: {limits: {memory: 1Gi}}
storage: {size: 5Gi}
antiAffinity: {required: false}
service: {type: NodePort, annotations: {note: "a: b"}}
podAnnotations: {prometheus.io/port: "5780"}
tolerations: [{key: database, operator: Exists}]
