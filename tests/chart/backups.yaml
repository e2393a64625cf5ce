# Scheduled backups on a shared volume, as in docs/operate/kubernetes.md.
settings:
  backup_folder: /backups
extraVolumes:
  - { name: backups, persistentVolumeClaim: { claimName: backups } }
extraVolumeMounts:
  - { name: backups, mountPath: /backups }
