apiVersion: v2
name: mgrepl
description: A PostgreSQL cluster with synchronous multi-master replication
type: application
version: 2.0.0
appVersion: "2.0"
keywords: [postgresql, replication, multi-master]
