from django.db import models


class Note(models.Model):
    number = models.IntegerField(primary_key=True)
    text = models.TextField()
    words = models.IntegerField(null=True)
