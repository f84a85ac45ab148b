# The documented installation, while it is being restored.
secure: true
executor: {namespaces: [shop, billing]}
backup: {claim: belfry-backup, restore: newest}
