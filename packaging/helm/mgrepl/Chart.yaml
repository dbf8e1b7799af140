apiVersion: v2
name: mgrepl
description: A PostgreSQL cluster with synchronous multi-master replication
type: application
version: 1.6.0
appVersion: "1.6"
keywords: [postgresql, replication, multi-master]
