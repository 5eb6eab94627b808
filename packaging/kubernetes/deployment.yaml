# Nodes without disks, on PostgreSQL. Set the image (packaging/container), make the secrets, and
# apply this file:
#
#   kubectl create secret generic aloft-key --from-literal=key="$(openssl rand -hex 32)"
#   kubectl create secret generic aloft-store --from-file=url,password,ca.crt
#   kubectl apply -f deployment.yaml
#
# The file `url` has the connection string, and `ca.crt` the authority of the database's
# certificate. A new `password` takes effect without a restart. Any number of replicas works; each
# takes three connections. See docs/operating/POSTGRESQL.md.

# For clients of sessions: the pods that are ready. Clients resolve the name to all of them.
apiVersion: v1
kind: Service
metadata:
  name: aloft
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: aloft
  ports:
    - name: sessions
      port: 7100
    - name: metrics
      port: 9464
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: aloft
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: aloft
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: aloft
spec:
  replicas: 3
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: aloft
  template:
    metadata:
      labels:
        app.kubernetes.io/name: aloft
    spec:
      automountServiceAccountToken: false
      # Variables of services could be taken for options, which begin with ALOFT_NODE_.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      # Not a second spread constraint: machines without a zone would be left out of both.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: aloft
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: aloft
      containers:
        - name: node
          image: registry.example/aloft:latest
          command:
            - aloft-node
            - run
            - --name=$(POD_NAME)
            - --key-file=/etc/aloft/key
            - --listen=$(POD_IP):7000
            # All addresses, because `kubectl port-forward` dials the pod's loopback.
            - --session-listen=0.0.0.0:7100
            - --metrics-listen=0.0.0.0:9464
            - --join-within=10m
            # Nodes and clients are authenticated, but not encrypted.
            - --plaintext-off-loopback
            - --store-plaintext=no
            - --store-password-file=/etc/aloft-store/password
            - --log=json
          env:
            - name: ALOFT_NODE_STORE
              valueFrom:
                secretKeyRef:
                  name: aloft-store
                  key: url
            - name: PGSSLMODE
              value: verify-full
            - name: PGSSLROOTCERT
              value: /etc/aloft-store/ca.crt
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            # Also for `kubectl exec deploy/aloft -- aloft-node members`.
            - name: ALOFT_NODE_CONTROL
              value: /run/aloft/control.sock
          ports:
            - name: links
              containerPort: 7000
            - name: sessions
              containerPort: 7100
            - name: metrics
              containerPort: 9464
          livenessProbe:
            httpGet:
              path: /health
              port: 9464
            periodSeconds: 10
            timeoutSeconds: 6
          readinessProbe:
            httpGet:
              path: /ready
              port: 9464
            periodSeconds: 2
            timeoutSeconds: 2
          # No limit of processor time: a throttled node is silent, and is taken for dead.
          resources:
            requests:
              cpu: 500m
              memory: 1Gi
            limits:
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: key
              mountPath: /etc/aloft
              readOnly: true
            - name: store
              mountPath: /etc/aloft-store
              readOnly: true
            - name: run
              mountPath: /run/aloft
      volumes:
        - name: key
          secret:
            secretName: aloft-key
            defaultMode: 0440
        - name: store
          secret:
            secretName: aloft-store
            defaultMode: 0440
        - name: run
          emptyDir:
            medium: Memory
