# See docs/start/containers.md.

image:
  # Required.  Build the image from packaging/container/Dockerfile.
  repository: ""
  # By default, the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # A list of {name: SECRET}.
  pullSecrets: []

# The number of nodes, from 3 to 16.
replicas: 3

# How long a deleted pod keeps running while the cluster cannot spare it.
stopWaitSeconds: 3600

# Refuse an upgrade that would stop a pod which the majority needs.
checkMajority: true

# The main database, which holds the extension.  By default "mgrepl", which no application uses.
# It is read only when the cluster is created, and cannot be dropped or renamed.
database: ""

# The database for the application, which is created with the cluster.  By default, the value of
# "database" if that is set, else "app".
applicationDatabase: ""

# The password of the superuser "postgres".  Set exactly one of these.
auth:
  # The name of a Secret with the key "password".
  existingSecret: ""
  # The chart stores this in a Secret with the name of the release.
  password: ""

# Server settings, such as "shared_buffers: 1GB".  They override all configuration files.
parameters: {}

resources:
  requests:
    cpu: "1"
    memory: 1Gi

# The volume of each node.  Kubernetes does not allow these values to change later.
storage:
  size: 10Gi
  # By default, the Kubernetes cluster's default class.
  className: ""

antiAffinity:
  # If false, nodes may share a machine, whose failure can then stop the cluster.
  required: true
  # Use topology.kubernetes.io/zone for one node in each zone.
  topologyKey: kubernetes.io/hostname

# The Service for clients.
service:
  type: ClusterIP
  annotations: {}

# These are copied to the pods.
podAnnotations: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  seccompProfile: {type: RuntimeDefault}
priorityClassName: ""
nodeSelector: {}
tolerations: []

# For other variables of the image, init scripts and certificates.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
