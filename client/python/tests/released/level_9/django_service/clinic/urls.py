from django.urls import path

from clinic import views

urlpatterns = [path("appointments/<int:number>", views.book)]
